//! Reads environment variables leniently: an invalid value counts as unset, and is recorded for a warning.

use std::fmt;

/// Describes the valid values of an environment variable, such as "true or false". A warning prints it after "it must
/// be".
pub type Rule = &'static str;

/// An environment variable whose invalid value was ignored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IgnoredVariable {
    name: String,
    /// The invalid value. If the variable holds a comma-separated list, this is only the invalid element.
    value: String,
    rule: Rule,
}

impl fmt::Display for IgnoredVariable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let IgnoredVariable { name, value, rule } = self;
        write!(f, "`{value}` in {name} is ignored: it must be {rule}")
    }
}

pub struct Variables<'a> {
    environment: &'a [(String, String)],
    pub ignored: Vec<IgnoredVariable>,
}

impl<'a> Variables<'a> {
    pub fn new(environment: &'a [(String, String)]) -> Self {
        Variables { environment, ignored: Vec::new() }
    }

    /// Returns the value of the environment variable `name`, or `None` if the variable is unset or empty.
    pub fn get(&self, name: &str) -> Option<&'a str> {
        let (_, value) = self.environment.iter().find(|(known, _)| known == name)?;
        Some(value.trim()).filter(|value| !value.is_empty())
    }

    /// Returns the variable's value, parsed by `parse`. An invalid value gives `None` and is recorded for a warning.
    pub fn parsed<T>(&mut self, name: &str, parse: impl Fn(&str) -> Result<T, Rule>) -> Option<T> {
        let value = self.get(name)?;
        parse(value).inspect_err(|rule| self.ignore(name, value, rule)).ok()
    }

    /// Parses the environment variables `names` in order, and returns the first valid value.
    pub fn parse_first_valid_variable<T>(
        &mut self,
        names: &[String],
        parse: impl Fn(&str) -> Result<T, Rule>,
    ) -> Option<T> {
        names.iter().find_map(|name| self.parsed(name, &parse))
    }

    /// Returns the comma-separated values of the environment variable `name`.
    pub fn list(&self, name: &str) -> Vec<&'a str> {
        let parts = self.get(name).unwrap_or_default().split(',').map(str::trim);
        parts.filter(|part| !part.is_empty()).collect()
    }

    /// Records an invalid value, for a later warning.
    pub fn ignore(&mut self, name: &str, value: &str, rule: Rule) {
        let ignored = IgnoredVariable { name: name.to_owned(), value: value.to_owned(), rule };
        // Record each problem only once. Some variables are read twice, once for traces and once for metrics.
        if !self.ignored.contains(&ignored) {
            self.ignored.push(ignored);
        }
    }
}
