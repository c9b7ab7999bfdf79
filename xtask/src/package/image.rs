//! The OCI image: the binary and its shared libraries, with no other executables.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};

use super::libraries::{self, DebianPackage};
use super::program::Program;
use super::staging::Staging;
use super::{notices, sbom};
use crate::run::{self, say};

/// The default image name.
pub const NAME: &str = "localhost/facteur";

/// The path of the SBOM in the image.
const COMPONENTS: &str = "usr/share/doc/facteur/components.cdx.json";

/// The path of the licence notices of the compiled-in crates.
const NOTICES: &str = "usr/share/doc/facteur/notices.txt";

/// Debian's copy of Mozilla's CA certificates. The bundle in `/etc/ssl` would also include this machine's local CAs.
const CA_DIRECTORY: &str = "/usr/share/ca-certificates/mozilla/";

/// The standard path of the CA bundle.
const CA_BUNDLE: &str = "etc/ssl/certs/ca-certificates.crt";

/// The image's UID, the conventional one for non-root containers.
const USER: &str = "65532";

/// Builds the image into the storage that podman and buildah share, and prints its digest. Without a name, it gets the
/// default name, tagged with its version and `latest`.
pub fn make(root: &Path, program: &Program, out: &Path, name: Option<&str>) -> Result<()> {
    let stage = Staging::new(out.join("image"))?;
    let components = fill(root, program, &stage)?;
    let names = match name {
        Some(name) => vec![name.to_owned()],
        None => vec![format!("{NAME}:latest"), format!("{NAME}:{}", program.version)],
    };
    build(root, program, &stage, &names)?;
    let list = out.join(format!("facteur-{}.image.cdx.json", program.version));
    fs::write(&list, components).with_context(|| format!("writing {}", list.display()))?;
    fs::remove_dir_all(stage.path())?;
    let inspect = ["inspect", "--type=image", "--format={{.FromImageDigest}}", &names[0]];
    let digest = run::output(root, "buildah", &inspect)?;
    for name in &names {
        say(&format!("image: {name}"));
    }
    say(&format!("digest: {}", digest.trim()));
    say(&format!("components: {}", list.display()));
    Ok(())
}

/// Stages the image's files under `root`, and the data directory, which has a different owner, under `owned`. Returns
/// the SBOM.
fn fill(root: &Path, program: &Program, stage: &Staging) -> Result<String> {
    let binary = stage.prepare_path("root/usr/bin/facteur")?;
    program.strip_to(root, &binary)?;
    super::staging::set_mode(&binary, 0o755)?;
    let mut packages = BTreeSet::new();
    for (library, package) in libraries::of_program(root, &binary)? {
        stage.copy(&library, &format!("root{}", library.display()), 0o755)?;
        packages.insert(package);
    }
    let (ca_certificates, package) = ca_certificates(root)?;
    stage.text(&format!("root/{CA_BUNDLE}"), &ca_certificates)?;
    packages.insert(package);
    for package in &packages {
        let copyright = package.copyright();
        stage.copy(&copyright, &format!("root{}", copyright.display()), 0o644)?;
    }
    for licence in ["LICENSE-APACHE", "LICENSE-MIT"] {
        stage.copy(&root.join(licence), &format!("root/usr/share/doc/facteur/{licence}"), 0o644)?;
    }
    stage.text("root/etc/passwd", &format!("facteur:x:{USER}:{USER}::/var/lib/facteur:/nonexistent\n"))?;
    stage.text("root/etc/group", &format!("facteur:x:{USER}:\n"))?;
    stage.text("root/etc/nsswitch.conf", "hosts: files dns\n")?;
    stage.directory("root/var/lib", 0o755)?;
    stage.directory("owned/facteur", 0o700)?;
    let inventory = sbom::make(root, program, &packages)?;
    stage.text(&format!("root/{COMPONENTS}"), &inventory.list)?;
    stage.text(&format!("root/{NOTICES}"), &notices::make(&inventory.components)?)?;
    Ok(inventory.list)
}

/// Returns the CA certificates that Debian trusts, and the package that provides them.
fn ca_certificates(root: &Path) -> Result<(String, DebianPackage)> {
    let package = DebianPackage::installed(root, "ca-certificates")?;
    let mut files = package.files(root)?;
    files.retain(|file| file.starts_with(CA_DIRECTORY) && file.is_file());
    files.sort();
    let mut all = String::new();
    for file in files {
        let text = fs::read_to_string(&file).with_context(|| format!("reading {}", file.display()))?;
        all.push_str(text.trim_end());
        all.push('\n');
    }
    if all.is_empty() {
        bail!("Debian's ca-certificates package has no certificates in {CA_DIRECTORY}");
    }
    Ok((all, package))
}

fn build(root: &Path, program: &Program, stage: &Staging, names: &[String]) -> Result<()> {
    let created = ["--utc", &format!("--date=@{}", program.epoch), "+%Y-%m-%dT%H:%M:%SZ"];
    let created = run::output(root, "date", &created)?;
    let labels =
        [("created", created.trim()), ("revision", &program.revision), ("version", &program.version)];
    let labels = labels.map(|(key, value)| format!("--label=org.opencontainers.image.{key}={value}"));
    let names: Vec<String> = names.iter().map(|name| format!("--tag={name}")).collect();
    let timestamp = format!("--timestamp={}", program.epoch);
    let mut arguments = vec![
        "build",
        "--file=deploy/image/Containerfile",
        // Nothing is run or pulled, but buildah sets up isolation anyway, and chroot needs the fewest privileges.
        "--isolation=chroot",
        "--pull=never",
        "--format=oci",
        "--no-cache",
        // A single layer, without metadata about when or by what it was built.
        "--layers=false",
        "--identity-label=false",
        "--omit-history",
        "--quiet",
        &timestamp,
    ];
    arguments.extend(labels.iter().chain(&names).map(String::as_str));
    let context = stage.path().to_string_lossy();
    arguments.push(&context);
    run::run(root, "buildah", &arguments)
}
