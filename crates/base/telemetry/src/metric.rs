//! The definition of a metric: its OpenTelemetry and Prometheus names, unit, labels and help text.

/// One metric of the registry, [`crate::metrics`].
#[derive(Debug)]
pub struct Metric {
    /// The OpenTelemetry name: dot-separated words, without a unit.
    pub name: &'static str,
    /// The conventional Prometheus name, if it cannot be derived from `name`.
    pub known_as: Option<&'static str>,
    pub kind: Kind,
    pub unit: Unit,
    pub labels: &'static [Label],
    /// Help text of one or two sentences.
    pub meaning: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A monotonic counter that starts at 0 when its process or replica starts.
    Counter,
    /// A monotonic counter that is restored from the store, so it continues across restarts.
    PersistentCounter,
    Gauge,
    /// A histogram with these upper bucket bounds. The bounds are integers in the unit that is recorded, for example
    /// nanoseconds for a metric in seconds; see [`Unit::parts`].
    Histogram(&'static [u64]),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    Seconds,
    Bytes,
    /// A count of things. The string is the singular name of the thing counted, such as `item`.
    Count(&'static str),
}

#[derive(Debug)]
pub struct Label {
    pub name: &'static str,
    pub values: Values,
}

/// The allowed values of a label. Names that clients choose, such as room names, are never allowed. Each distinct value
/// creates a time series, so clients could otherwise create any number of series.
#[derive(Debug)]
pub enum Values {
    /// Integers from 0 up to this bound, exclusive.
    Below(u32),
    OneOf(&'static [&'static str]),
    /// Names of the API methods, such as `QueueService/SendItems`.
    Methods,
    /// Names that are constants in the code of another crate, at most this many.
    Constants(usize),
}

impl Metric {
    /// Returns the metric's Prometheus name. By OpenTelemetry's rules, dots become underscores, the unit is appended,
    /// and a counter ends in `_total`.
    pub fn prometheus_name(&self) -> String {
        if let Some(known) = self.known_as {
            return known.to_owned();
        }
        let mut name = self.name.replace('.', "_");
        if let Some(unit) = self.unit.suffix() {
            name = format!("{name}_{unit}");
        }
        if self.kind.is_counter() {
            name.push_str("_total");
        }
        name
    }
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Kind::Counter | Kind::PersistentCounter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram(_) => "histogram",
        }
    }

    pub fn is_counter(self) -> bool {
        matches!(self, Kind::Counter | Kind::PersistentCounter)
    }
}

impl Unit {
    /// Returns the unit in OpenTelemetry's notation (UCUM), such as `s`, `By` or `{item}`.
    pub fn code(self) -> String {
        match self {
            Unit::Seconds => "s".to_owned(),
            Unit::Bytes => "By".to_owned(),
            Unit::Count(what) => format!("{{{what}}}"),
        }
    }

    fn suffix(self) -> Option<&'static str> {
        match self {
            Unit::Seconds => Some("seconds"),
            Unit::Bytes => Some("bytes"),
            Unit::Count(_) => None,
        }
    }

    /// Returns the divisor that converts a recorded integer to this unit. For seconds the divisor is one billion,
    /// because histograms record nanoseconds.
    pub fn parts(self) -> u64 {
        match self {
            Unit::Seconds => 1_000_000_000,
            Unit::Bytes | Unit::Count(_) => 1,
        }
    }
}

impl Values {
    pub fn allow(&self, value: LabelValue) -> bool {
        match (self, value) {
            (Values::Below(bound), LabelValue::Number(number)) => number < *bound,
            (Values::OneOf(names), LabelValue::Name(name)) => names.contains(&name),
            (Values::Constants(_), LabelValue::Name(_)) => true,
            (Values::Methods, LabelValue::Name(name)) => name.contains('/'),
            (Values::Below(_), LabelValue::Name(_)) | (_, LabelValue::Number(_)) => false,
        }
    }
}

/// The value of a label. Text values must be static strings, so a name chosen by a client can never become a label
/// value and create a time series.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LabelValue {
    Number(u32),
    Name(&'static str),
}

impl std::fmt::Display for LabelValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            LabelValue::Number(number) => number.fmt(f),
            LabelValue::Name(name) => name.fmt(f),
        }
    }
}
