//! Generates the sample configuration, `deploy/conclave.toml`: every option with its meaning, default and version.

use super::options::{self, Kind, Section, Spec};

/// Maximum width of comment lines, so that the file reads well in a terminal.
const WIDTH: usize = 100;

/// Returns the text of the sample configuration. Every option is commented out, so the unedited file changes no
/// setting.
pub fn sample() -> String {
    let mut text = String::from(
        "# Conclave configuration. Flags win over variables, variables over this file, this file over defaults.\n\
         # A variable is CONCLAVE_<TABLE>_<OPTION>, for example CONCLAVE_HOST_LISTEN; lists are separated by commas there.\n\
         # Use it with `conclave host`, `conclave gateway` and `conclave worker`, as `--config FILE`.\n",
    );
    for section in Section::ALL {
        text.push_str(&format!("\n# {}\n[{}]\n", section.description(), section.name()));
        for spec in options::ALL.iter().copied().filter(|spec| spec.section == section) {
            text.push('\n');
            describe(spec, &mut text);
        }
    }
    text
}

fn describe(spec: &Spec, text: &mut String) {
    let default = spec.default.map_or("No default.".to_owned(), |_| format!("Default {}.", literal(spec)));
    let meaning = format!("{} {default} Since {}. Flag --{}.", spec.meaning, spec.since, spec.flag);
    let mut line = String::from("#");
    for word in meaning.split_whitespace() {
        if line.chars().count() + 1 + word.chars().count() > WIDTH {
            text.push_str(&line);
            text.push('\n');
            line = String::from("#");
        }
        line.push(' ');
        line.push_str(word);
    }
    text.push_str(&format!("{line}\n#{} = {}\n", spec.name, literal(spec)));
}

/// Formats the option's example as a TOML value.
fn literal(spec: &Spec) -> String {
    match spec.kind {
        Kind::Text | Kind::IntegerOrText => format!("{:?}", spec.example),
        Kind::Integer | Kind::Boolean => spec.example.to_owned(),
        Kind::List => {
            let items: Vec<String> = spec.example.split(',').map(|item| format!("{item:?}")).collect();
            format!("[{}]", items.join(", "))
        }
    }
}
