//! `facteur serve`: runs a server or the demo.

use std::sync::Arc;

use host::exit::{Exit, Failure};
use server::{Build, Greeter, ServeOptions};

use crate::arguments::{ServeArguments, SettingsArguments};
use crate::{commands, demo};

/// Serves until a signal or a failure.
///
/// # Errors
///
/// Returns the cause of a failed startup or of an abnormal exit.
pub fn run(arguments: &SettingsArguments, serve: &ServeArguments, build: &Build) -> Result<(), Failure> {
    let warning = (!build.is_optimised).then_some(server::UNOPTIMISED_WARNING);
    if serve.demo && arguments.config.is_some() {
        let refusal = Failure::new(Exit::Usage, "the demo writes its own settings file");
        return Err(refusal.advise("leave out --config, and change settings with --set"));
    }
    if let Some(size) = demo::DemoSize::of(serve)? {
        return demo::cluster::run(arguments, size, warning);
    }
    let mut ports = demo::ReservedPorts::default();
    let prepared = serve.demo.then(|| demo::prepare(arguments, &mut ports)).transpose()?;
    let arguments = prepared.as_ref().unwrap_or(arguments);
    let sink = prepared.as_ref().map(demo::start_sink).transpose()?.flatten();
    let seed: Greeter<'_> = &|server| Box::pin(demo::seed(server, sink.clone(), warning));
    let own = arguments.clone();
    let overrides = serve.overrides();
    server::serve(&ServeOptions {
        build,
        load_settings: &|| commands::load(arguments, serve.overrides()),
        check_settings: Arc::new(move || {
            let settings = commands::load(&own, overrides.clone())?;
            commands::config::check_as_server(&own, &settings).map(|()| settings)
        }),
        settings_file: arguments.config.as_deref(),
        parent_lock: serve.while_locked.as_deref(),
        greeter: serve.demo.then_some(seed),
    })
}
