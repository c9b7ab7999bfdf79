//! Options for OTLP export, from the settings and OpenTelemetry's environment variables.
//!
//! A setting that the operator has given comes first, then the variable for the signal, then the one for all signals. As
//! the specification asks, a variable with an unknown value causes a warning and is ignored.

use std::path::PathBuf;
use std::time::Duration;

use observability::{Collector, OtlpOptions};
use percent_encoding::percent_decode_str;
use settings::{OtlpProtocol, OtlpSignal, Settings};
use tls::CertificateFiles;

/// The effective configuration of the export.
pub struct Otlp {
    /// The options; their resource has only what the operator has given.
    pub options: OtlpOptions,
    /// Names the variables that are ignored.
    pub warnings: Vec<String>,
    /// Why the export cannot start.
    pub problems: Vec<String>,
}

impl Otlp {
    /// Resolves the configuration, and reads the files that it names.
    pub fn of(settings: &Settings) -> Self {
        let mut resolver = Resolver { settings, warnings: Vec::new(), problems: Vec::new() };
        let telemetry = &settings.telemetry;
        let options = OtlpOptions {
            traces: resolver.collector(OtlpSignal::Traces),
            metrics: resolver.collector(OtlpSignal::Metrics),
            logs: resolver.collector(OtlpSignal::Logs),
            trace_ratio: resolver.trace_ratio().unwrap_or(telemetry.trace_ratio),
            trace_queue_max: resolver.is_set("trace_queue_max").then_some(telemetry.trace_queue_max as usize),
            metrics_interval: resolver.metrics_interval().unwrap_or(telemetry.metrics_interval),
            resource: resolver.resource(),
        };
        let [warnings, problems] = [resolver.warnings, resolver.problems].map(|mut lines| {
            lines.sort();
            lines.dedup();
            lines
        });
        Self { options, warnings, problems }
    }
}

fn milliseconds(word: &str) -> Option<Duration> {
    let count = word.parse().ok().filter(|count| *count > 0);
    count.map(Duration::from_millis)
}

struct Resolver<'a> {
    settings: &'a Settings,
    warnings: Vec<String>,
    problems: Vec<String>,
}

/// The name and value of an environment variable.
type Variable<'a> = (String, &'a str);

impl<'a> Resolver<'a> {
    fn collector(&mut self, signal: OtlpSignal) -> Option<Collector> {
        let telemetry = &self.settings.telemetry;
        let variable = self.exporter_variable("otlp_endpoint", signal, "ENDPOINT");
        let setting =
            telemetry.otlp_endpoint.as_deref().map(|url| ("telemetry.otlp_endpoint".to_owned(), url));
        let (source, url) = variable.or(setting)?;
        if !self.is_enabled(signal) {
            return None;
        }
        let protocol = self.parse(self.exporter_variable("otlp_protocol", signal, "PROTOCOL"), |word| {
            OtlpProtocol::ALL.iter().copied().find(|protocol| protocol.word() == word)
        });
        let is_grpc = protocol.unwrap_or(telemetry.otlp_protocol) == OtlpProtocol::Grpc;
        let is_insecure =
            self.parse(self.exporter_variable("", signal, "INSECURE"), |word| word.parse().ok());
        let timeout = self.parse(self.exporter_variable("export_timeout", signal, "TIMEOUT"), milliseconds);
        self.check_variables_of_sdk(signal);
        let path = |setting, suffix| {
            self.exporter_variable(setting, signal, suffix).map(|(_, path)| PathBuf::from(path))
        };
        let ca_file = path("otlp_ca_file", "CERTIFICATE").unwrap_or_else(|| telemetry.otlp_ca_file.clone());
        let chain = path("otlp_cert_file", "CLIENT_CERTIFICATE").or_else(|| telemetry.otlp_cert_file.clone());
        let key = path("otlp_key_file", "CLIENT_KEY").or_else(|| telemetry.otlp_key_file.clone());
        if chain.is_some() != key.is_some() {
            let problem = "`telemetry.otlp_cert_file` and `telemetry.otlp_key_file`, or their variables, must be set together";
            self.problems.push(format!("settings: {problem}"));
        }
        let collector = Collector {
            url: if is_grpc {
                if url.contains("://") {
                    url.to_owned()
                } else if is_insecure == Some(true) {
                    format!("http://{url}")
                } else {
                    format!("https://{url}")
                }
            } else if source.contains(&signal.word().to_uppercase()) {
                // The variable of one signal is the whole URL.
                url.to_owned()
            } else {
                format!("{}/v1/{signal}", url.trim_end_matches('/'))
            },
            is_grpc,
            timeout: timeout.unwrap_or(telemetry.export_timeout),
            ca_file,
            certificate: chain.zip(key).map(|(chain, key)| CertificateFiles { chain, key }),
            headers_file: telemetry.otlp_headers_file.clone(),
        };
        self.problems.extend(collector.check().err().map(|error| format!("settings: `{source}`: {error}")));
        Some(collector)
    }

    /// Warns of values that the SDK reads itself, and ignores silently.
    fn check_variables_of_sdk(&mut self, signal: OtlpSignal) {
        self.parse(self.exporter_variable("", signal, "COMPRESSION"), |word| {
            matches!(word, "gzip" | "none").then_some(())
        });
        let is_header =
            |pair: &str| pair.split_once('=').is_some_and(|(name, _)| !name.trim().contains([':', ' ']));
        if let Some((name, headers)) = self.exporter_variable("", signal, "HEADERS")
            && !headers.split_terminator(',').all(is_header)
        {
            self.warnings.push(format!("ignoring part of {name}: its form is `name=value,name=value`"));
        }
    }

    fn is_enabled(&mut self, signal: OtlpSignal) -> bool {
        let is_disabled =
            self.parse(self.variable("otlp_endpoint", "OTEL_SDK_DISABLED"), |word| word.parse().ok());
        let name = format!("OTEL_{signal}_EXPORTER").to_uppercase();
        let is_listed = match self.variable("otlp_signals", &name) {
            Some((_, exporters)) => exporters.split(',').any(|one| one.trim().eq_ignore_ascii_case("otlp")),
            None => self.settings.telemetry.otlp_signals.contains(&signal),
        };
        is_listed && is_disabled != Some(true)
    }

    fn metrics_interval(&mut self) -> Option<Duration> {
        self.parse(self.variable("metrics_interval", "OTEL_METRIC_EXPORT_INTERVAL"), milliseconds)
    }

    /// Every sampler follows the parent's decision: a trace is of no use without the spans of the other processes.
    fn trace_ratio(&mut self) -> Option<f64> {
        let ratio = self.parse(self.variable("trace_ratio", "OTEL_TRACES_SAMPLER_ARG"), |word| {
            word.parse::<f64>().ok().filter(|ratio| (0.0..=1.0).contains(ratio))
        });
        self.parse(self.variable("trace_ratio", "OTEL_TRACES_SAMPLER"), |word| {
            match word.trim_start_matches("parentbased_") {
                "always_on" => Some(1.0),
                "always_off" => Some(0.0),
                "traceidratio" => ratio.or(Some(1.0)),
                _ => None,
            }
        })
    }

    /// Returns the resource attributes in ascending order of precedence.
    fn resource(&self) -> Vec<(String, String)> {
        let telemetry = &self.settings.telemetry;
        let service = |name: &str| ("service.name".to_owned(), name.to_owned());
        let decode = |text: &str| percent_decode_str(text.trim()).decode_utf8_lossy().into_owned();
        let pairs = self.settings.otel_variable("OTEL_RESOURCE_ATTRIBUTES").unwrap_or_default().split(',');
        let mut resource = vec![service(&telemetry.service_name)];
        resource.extend(
            pairs.filter_map(|pair| pair.split_once('=')).map(|(name, value)| (decode(name), decode(value))),
        );
        resource.extend(self.settings.otel_variable("OTEL_SERVICE_NAME").map(service));
        resource
            .extend(telemetry.resource_attributes.iter().map(|pair| (pair.name.clone(), pair.value.clone())));
        if self.is_set("service_name") {
            resource.push(service(&telemetry.service_name));
        }
        resource
    }

    fn is_set(&self, setting: &str) -> bool {
        self.settings.is_set(&format!("telemetry.{setting}"))
    }

    /// Returns a variable, unless the setting overrides it.
    fn variable(&self, setting: &str, name: &str) -> Option<Variable<'a>> {
        if self.is_set(setting) {
            return None;
        }
        Some((name.to_owned(), self.settings.otel_variable(name)?))
    }

    fn exporter_variable(&self, setting: &str, signal: OtlpSignal, suffix: &str) -> Option<Variable<'a>> {
        let own = self.variable(setting, &format!("OTEL_EXPORTER_OTLP_{signal}_{suffix}").to_uppercase());
        own.or_else(|| self.variable(setting, &format!("OTEL_EXPORTER_OTLP_{suffix}")))
    }

    fn parse<T>(&mut self, variable: Option<Variable<'_>>, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        let (name, value) = variable?;
        let parsed = parse(&value.to_lowercase());
        if parsed.is_none() {
            self.warnings.push(format!("ignoring {name}: the value {value:?} is not supported"));
        }
        parsed
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use settings::Sources;

    use super::*;

    /// Resolves variables, in which `~` stands for `OTEL_EXPORTER_OTLP_`, and a `telemetry` section.
    fn resolve(variables: &str, section: &str) -> Otlp {
        let pairs = variables.split_whitespace().filter_map(|pair| pair.split_once('='));
        let sources = Sources {
            file: Some((PathBuf::new(), format!("[telemetry]\n{section}"))),
            environment: pairs
                .map(|(name, value)| (name.replace('~', "OTEL_EXPORTER_OTLP_"), value.to_owned()))
                .collect(),
            overrides: Vec::new(),
        };
        Otlp::of(&Settings::from_sources(&sources).expect("valid"))
    }

    #[test]
    fn settings_override_the_variables_of_a_signal_and_those_override_the_others() {
        for (variables, section, expected) in [
            ("~ENDPOINT=", "", "- - -"),
            ("~ENDPOINT=http://a ~LOGS_ENDPOINT=http://b", "", "http://a http://a http://b"),
            ("~ENDPOINT=a:1 ~LOGS_INSECURE=TRUE OTEL_METRICS_EXPORTER=none", "", "https://a:1 - http://a:1"),
            (
                "~ENDPOINT=http://a/x/ ~LOGS_ENDPOINT=http://b/y ~PROTOCOL=http/protobuf ~METRICS_PROTOCOL=grpc",
                "",
                "http://a/x/v1/traces http://a/x/ http://b/y",
            ),
            ("~ENDPOINT=http://a OTEL_SDK_DISABLED=true", "", "- - -"),
            ("~ENDPOINT=http://a", "otlp_endpoint = ''", "- - -"),
            (
                "~LOGS_ENDPOINT=http://b ~PROTOCOL=http/protobuf OTEL_LOGS_EXPORTER=none",
                "otlp_endpoint = 'http://c'\notlp_protocol = 'grpc'\notlp_signals = ['logs']",
                "- - http://c",
            ),
        ] {
            let options = resolve(variables, section).options;
            let urls = [options.traces, options.metrics, options.logs]
                .map(|one| one.map_or("-".into(), |one| one.url));
            assert_eq!(urls.join(" "), expected, "{variables} {section}");
        }
    }

    #[test]
    fn sampler_gives_the_ratio_or_a_warning() {
        for (sampler, section, expected) in [
            ("always_on", "", (1.0, 0)),
            ("always_on", "trace_ratio = 0.01", (0.01, 0)),
            ("parentbased_traceidratio OTEL_TRACES_SAMPLER_ARG=0.25", "", (0.25, 0)),
            ("xray", "", (0.01, 1)),
        ] {
            let otlp = resolve(&format!("OTEL_TRACES_SAMPLER={sampler}"), section);
            assert_eq!((otlp.options.trace_ratio, otlp.warnings.len()), expected, "{sampler}");
        }
    }

    #[test]
    fn ignored_headers_and_compression_give_a_warning_without_the_secret() {
        let warnings = |variables| resolve(variables, "otlp_endpoint = 'http://a'").warnings;
        assert!(warnings("~HEADERS=a=b:c,d=e== ~COMPRESSION=gzip").is_empty());
        let found = warnings("~HEADERS=key:secret== ~COMPRESSION=zstd");
        assert!(found.len() == 2 && !found.concat().contains("secret"), "{found:?}");
    }

    #[test]
    fn resource_attributes_are_merged_by_name() {
        let variables = "OTEL_RESOURCE_ATTRIBUTES=a=1%2C2,b=2,service.name=x OTEL_SERVICE_NAME=y";
        let merged = |section| {
            Vec::from_iter(BTreeMap::from_iter(resolve(variables, section).options.resource).into_values())
        };
        assert_eq!(merged(""), ["1,2", "2", "y"]);
        assert_eq!(merged("resource_attributes = ['b=3']\nservice_name = 'z'"), ["1,2", "3", "z"]);
    }

    #[test]
    fn mistake_is_named_once_and_without_secrets() {
        for (variables, expected) in [
            ("~ENDPOINT=http://user:hunter2@a", "`OTEL_EXPORTER_OTLP_ENDPOINT`: the collector's URL"),
            ("~ENDPOINT=grpc://a", "the collector's URL"),
            ("~ENDPOINT=http://a:431700", "the collector's URL"),
            ("~ENDPOINT=https://a ~CERTIFICATE=/nonexistent", "CA file /nonexistent"),
            ("~ENDPOINT=http://a ~CLIENT_KEY=k", "must be set together"),
            ("~ENDPOINT=http://a ~CLIENT_KEY=k ~CLIENT_CERTIFICATE=c", "starts with https://"),
        ] {
            let problems = resolve(variables, "").problems;
            assert!(problems.len() == 1 && problems[0].contains(expected), "{variables}: {problems:?}");
            assert!(!problems[0].contains("hunter2"));
        }
    }
}
