use conclave_proto::v1::ServiceSource;

use super::{Reader, Spec};

const PLAIN: &str = "\
metadata:
  name: Zoë
container:
  image: python:3.10
  on_demand: true
  environment:
    - {name: A, value: 1.10}
    - {name: B, value: no}
    - {name: C, value: 007}
";

fn install(source: &ServiceSource) -> conclave_records::Result<Spec> {
    futures::executor::block_on(Reader::default().install("shop", source.clone()))
}

fn spec(text: &str) -> Result<String, String> {
    let source = ServiceSource { text: text.into(), ..Default::default() };
    install(&source).map(|spec| spec.to_json()).map_err(|error| error.message)
}

fn template(text: &str) -> Result<String, String> {
    let source = ServiceSource { text: text.into(), template: true, values: [("word".into(), "a&b".into())].into() };
    install(&source).map(|spec| spec.metadata.name).map_err(|error| error.message)
}

#[test]
fn yaml_as_people_save_it_gives_the_same_spec_and_values_stay_text() {
    let expected = spec(PLAIN).unwrap();
    assert!([r#""1.10""#, r#""no""#, r#""007""#].iter().all(|value| expected.contains(value)), "{expected}");
    for text in [
        format!("\u{feff}{}", PLAIN.replace('\n', "\r\n")),
        format!("# note\n---\n{PLAIN}...\n"),
        format!("{PLAIN}ports:\n---\n"),
        PLAIN.replace("true", "Yes  # later"),
        PLAIN.replace("image: python:3.10", "<<: {image: 'python:3.10'}"),
        expected.clone(),
    ] {
        assert_eq!(spec(&text).as_ref(), Ok(&expected), "{text}");
    }
}

#[test]
fn bad_spec_is_refused_with_its_field_or_line() {
    let aliases = (1..12).map(|level| format!("a{level}: &a{level} [{}]", format!("*a{}, ", level - 1).repeat(9)));
    let aliases = aliases.collect::<Vec<_>>().join(", ");
    for (text, words) in [
        (String::new(), "is empty"),
        (PLAIN.replace("image", "imgae"), "imgae"),
        (PLAIN.replace("  on_demand", "\ton_demand"), "line"),
        (format!("{PLAIN}---\n{PLAIN}"), "several"),
        (format!("{PLAIN}  command: sh -c 'a"), "container.command"),
        (format!("{PLAIN}ports: [{{num: 70000}}]"), "ports[0].num"),
        (format!("{PLAIN}external: {{url: example.com}}"), "not both"),
        (format!("{PLAIN}files: {}", "[".repeat(50_000)), "not a valid spec"),
        (format!("{PLAIN}files: [{{a0: &a0 x, {aliases}}}]"), "not a valid spec"),
    ] {
        let message = spec(&text).unwrap_err();
        assert!(message.contains(words), "{words}: {message}");
    }
}

#[test]
fn template_gets_its_values_unescaped_and_needs_those_that_it_declares() {
    assert_eq!(template(&PLAIN.replace("Zoë", "!template '{{ word | upper }}{{ absent }}'")), Ok("A&B".into()));
    assert!(template(&format!("{PLAIN}variables: [{{name: other}}]")).unwrap_err().contains("values.other"));
    assert!(template(&format!("{PLAIN}variables: [{{name: word, enum: [x]}}]")).unwrap_err().contains("one of x"));
}

#[test]
fn template_that_loops_grows_or_nests_without_bound_is_refused() {
    for (text, words) in [
        ("{% for a in range(9999) %}{% for b in range(9999) %}{% endfor %}{% endfor %}", "steps"),
        ("{% set n = namespace(s='ab') %}{% for a in range(40) %}{% set n.s = n.s ~ n.s %}{% endfor %}", "steps"),
        ("{% macro again() %}{{ again() }}{% endmacro %}{{ again() }}", "recursion"),
        ("{% include 'template' %}", "not a valid template"),
        (&format!("{{{{ {}1 }}}}", "(".repeat(30_000)), "not a valid template"),
        (&format!("{{{{ a{} }}}}", ".a".repeat(16_000)), "source.text"),
        (
            "{% set n = namespace(s=1) %}{% for a in range(3000) %}{% set n.s = [n.s] %}{% endfor %}{{ n.s }}",
            "source.text",
        ),
    ] {
        let message = template(text).unwrap_err();
        assert!(message.contains(words), "{words}: {message}");
    }
}

#[test]
fn chosen_port_avoids_the_numbers_of_the_others() {
    let source = ServiceSource { text: format!("{PLAIN}ports: [{{num: '*'}}, {{num: 8080}}]"), ..Default::default() };
    let ports = install(&source).unwrap().port_messages();
    assert_eq!(ports.iter().map(|port| port.number).collect::<Vec<_>>(), [8081, 8080]);
}

#[test]
fn connector_needs_no_address_and_a_scheduled_task_is_a_schedule() {
    let task = r#"{"kind": "ScheduledTask", "schedule": "0 6 * * *", "queue": {"name": "jobs", "payload": {"a": 1}}}"#;
    let text = format!(
        "metadata: {{name: a}}
external: {{}}
ports: [{{endpoints: [{{path: /, mcp: {{openai_connector_id: b}}}}]}}]
agents: [{{name: a, annotations: {{meshagent.agent.schedule: '{task}'}}}}]"
    );
    assert!(spec(&text.replace("openai_connector_id", "label")).unwrap_err().contains("external.url"));
    let schedule = install(&ServiceSource { text, ..Default::default() }).unwrap().schedules().unwrap().remove(0);
    assert_eq!((schedule.queue.as_str(), &schedule.body[..]), ("jobs", &br#"{"a":1}"#[..]));
}
