use super::*;

const COLLECTOR: (&str, &str) = ("EXPORTER_OTLP_ENDPOINT", "http://all:4317");

/// Builds settings from variables whose names are given without the `OTEL_` prefix.
fn settings(variables: &[(&str, &str)]) -> Settings {
    let variables: Vec<_> = variables.iter().map(|(name, value)| (format!("OTEL_{name}"), (*value).into())).collect();
    Settings::from_variables("conclave-host", &variables)
}

fn ignored(settings: &Settings) -> Vec<String> {
    settings.ignored.iter().map(ToString::to_string).collect()
}

fn collector_address(collector: Option<&Collector>) -> Option<String> {
    collector.map(|collector| collector.address.to_string())
}

#[test]
fn nothing_is_exported_unless_a_collector_endpoint_is_set() {
    let quiet = settings(&[]);
    assert_eq!((&quiet.traces, &quiet.metrics), (&None, &None));
    assert_eq!((quiet.identity.service.as_str(), quiet.sampled), ("conclave-host", SAMPLED));
    assert!(quiet.identity.instance.ends_with(&format!("-{}", std::process::id())));
    assert_eq!(settings(&[("EXPORTER_OTLP_ENDPOINT", " ")]), quiet);
}

#[test]
fn traces_and_metrics_can_have_separate_endpoints_or_be_disabled_separately() {
    let of = |more: &[(&str, &str)]| {
        let settings = settings(&[&[COLLECTOR], more].concat());
        assert_eq!(ignored(&settings), [""; 0]);
        (collector_address(settings.traces.as_ref()), collector_address(settings.metrics.as_ref()))
    };
    let at = |address: &str| Some(address.to_owned());
    let all = at("http://all:4317/");
    assert_eq!(of(&[]), (all.clone(), all.clone()));
    assert_eq!(of(&[("EXPORTER_OTLP_TRACES_ENDPOINT", "http://traces:1")]), (at("http://traces:1/"), all.clone()));
    assert_eq!(of(&[("METRICS_EXPORTER", "none")]), (all.clone(), None));
    assert_eq!(of(&[("METRICS_EXPORTER", "prometheus"), ("TRACES_EXPORTER", "console,OTLP")]), (all, None));
    assert_eq!(of(&[("SDK_DISABLED", "True")]), (None, None));
}

#[test]
fn variables_for_only_traces_or_only_metrics_override_the_shared_variables() {
    let said = settings(&[
        COLLECTOR,
        ("EXPORTER_OTLP_HEADERS", "x-key=common"),
        ("EXPORTER_OTLP_TIMEOUT", "5000"),
        ("EXPORTER_OTLP_TRACES_HEADERS", "x-key=of%20traces,x-tenant=a"),
        ("EXPORTER_OTLP_TRACES_TIMEOUT", "2s"),
        ("EXPORTER_OTLP_METRICS_TIMEOUT", "soon"),
    ]);
    let (traces, metrics) = (said.traces.as_ref().unwrap(), said.metrics.as_ref().unwrap());
    assert_eq!(traces.headers["x-key"], "of traces");
    assert_eq!(traces.headers["x-tenant"], "a");
    assert_eq!(metrics.headers["x-key"], "common");
    assert_eq!((traces.timeout, metrics.timeout), (Duration::from_secs(2), Duration::from_secs(5)));
    assert!(ignored(&said)[0].starts_with("`soon` in OTEL_EXPORTER_OTLP_METRICS_TIMEOUT is ignored"));
}

#[test]
fn variables_set_the_service_identity_and_export_interval() {
    let said = settings(&[
        ("RESOURCE_ATTRIBUTES", "service.name=one,service.instance.id=pod-1,deployment.environment=a%2Cb"),
        ("SERVICE_NAME", "two"),
        ("METRIC_EXPORT_INTERVAL", "1500"),
    ]);
    let attributes = vec![("deployment.environment".to_owned(), "a,b".to_owned())];
    assert_eq!(said.identity, Identity { service: "two".into(), instance: "pod-1".into(), attributes });
    assert_eq!(said.metric_interval, Duration::from_millis(1_500));
}

#[test]
fn standard_samplers_parse_with_and_without_the_parentbased_prefix() {
    for (sampler, argument, sampled) in [
        ("always_on", "", 1.0),
        ("always_off", "", 0.0),
        ("traceidratio", "0.5", 0.5),
        ("traceidratio", "", 1.0),
        ("Always_On", "0.5", 1.0),
    ] {
        for prefix in ["", "parentbased_"] {
            let sampler = format!("{prefix}{sampler}");
            let said = settings(&[COLLECTOR, ("TRACES_SAMPLER", sampler.as_str()), ("TRACES_SAMPLER_ARG", argument)]);
            assert_eq!((said.sampled, ignored(&said)), (sampled, Vec::new()), "{sampler} {argument}");
        }
    }
    assert_eq!(settings(&[("TRACES_SAMPLER_ARG", "0.25")]).sampled, 0.25);
}

#[test]
fn durations_parse_as_milliseconds_or_with_a_unit() {
    for (text, ms) in [("60000", 60_000), ("60s", 60_000), ("1.5 s", 1_500), ("1m", 60_000), ("2h", 7_200_000)] {
        assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
    }
    // Helm charts render large numbers in scientific notation, so that notation must be accepted.
    assert_eq!(duration("3e+06"), Ok(Duration::from_secs(3_000)));
    for text in ["0", "-1", "25h", "soon", "s", "NaN", "inf"] {
        assert!(duration(text).is_err(), "{text}");
    }
}

#[test]
fn invalid_environment_variable_is_treated_as_unset() {
    let expected = settings(&[COLLECTOR]);
    for (name, value) in [
        ("EXPORTER_OTLP_PROTOCOL", "http/protobuf"),
        ("EXPORTER_OTLP_TRACES_PROTOCOL", "http/json"),
        ("EXPORTER_OTLP_TIMEOUT", "-1"),
        ("EXPORTER_OTLP_HEADERS", "a key=secret"),
        ("EXPORTER_OTLP_HEADERS", "secret"),
        ("EXPORTER_OTLP_INSECURE", "yes"),
        ("EXPORTER_OTLP_CERTIFICATE", "ca.pem"),
        ("TRACES_EXPORTER", "zipkin"),
        ("TRACES_SAMPLER", "jaeger_remote"),
        ("TRACES_SAMPLER_ARG", "2"),
        ("METRIC_EXPORT_INTERVAL", "0"),
        ("RESOURCE_ATTRIBUTES", "team"),
        ("SDK_DISABLED", "1"),
    ] {
        let said = settings(&[COLLECTOR, (name, value)]);
        assert_eq!(Settings { ignored: Vec::new(), ..said.clone() }, expected, "{name}={value}");
        let [message] = &ignored(&said)[..] else { panic!("{name}={value} is logged once: {:?}", said.ignored) };
        assert!(message.contains(&format!("in OTEL_{name} is ignored: it must be ")), "{message}");
        assert!(!message.contains("secret"), "{message}");
    }
}

#[test]
fn valid_list_elements_are_used_and_invalid_ones_ignored() {
    let said = settings(&[
        COLLECTOR,
        ("RESOURCE_ATTRIBUTES", "zone=north,team,=x"),
        ("EXPORTER_OTLP_HEADERS", "x-key=secret,broken"),
    ]);
    assert_eq!(said.identity.attributes, [("zone".to_owned(), "north".to_owned())]);
    assert_eq!(said.metrics.as_ref().unwrap().headers["x-key"], "secret");
    assert_eq!(said.ignored.len(), 3);
}

#[test]
fn invalid_traces_endpoint_disables_trace_export_but_not_metrics_export() {
    for endpoint in ["grpc://vendor:443", "unix:///collector", "a vendor"] {
        let said = settings(&[COLLECTOR, ("EXPORTER_OTLP_TRACES_ENDPOINT", endpoint)]);
        assert_eq!((collector_address(said.traces.as_ref()), said.metrics.is_some()), (None, true), "{endpoint}");
        let expected =
            format!("`{endpoint}` in OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is ignored: it must be http://host:port");
        assert!(ignored(&said)[0].starts_with(&expected), "{:?}", said.ignored);
    }
    let said = settings(&[("EXPORTER_OTLP_ENDPOINT", "agent:4317"), ("EXPORTER_OTLP_INSECURE", "true")]);
    assert_eq!(collector_address(said.traces.as_ref()).as_deref(), Some("http://agent:4317/"));
}

#[test]
fn invalid_variables_cause_no_warning_without_a_collector() {
    let others = [
        ("EXPORTER_OTLP_PROTOCOL", "http/protobuf"),
        ("TRACES_EXPORTER", "zipkin"),
        ("TRACES_SAMPLER", "xray"),
        ("RESOURCE_ATTRIBUTES", "team"),
    ];
    assert_eq!(ignored(&settings(&others)), [""; 0]);
}

#[test]
fn endpoint_with_https_or_without_a_scheme_uses_tls_and_the_ca_of_its_signal() {
    for (endpoint, insecure) in [("https://vendor:4317", "true"), ("HTTPS://vendor", ""), ("vendor:4317", "")] {
        let said = settings(&[
            ("EXPORTER_OTLP_ENDPOINT", endpoint),
            ("EXPORTER_OTLP_INSECURE", insecure),
            ("EXPORTER_OTLP_TRACES_CERTIFICATE", "ca.pem"),
        ]);
        assert_eq!(ignored(&said), [""; 0]);
        assert_eq!(said.traces.unwrap().tls.unwrap().ca, Some("ca.pem".into()), "{endpoint}");
        assert_eq!(said.metrics.unwrap().tls, Some(CollectorTls::default()), "{endpoint}");
    }
}
