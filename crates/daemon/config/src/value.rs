//! What a key holds, and how its value is read from TOML or from plain text.

use toml::de::DeValue;

/// The parsed value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Integer(u64),
    Switch(bool),
    Text(String),
    List(Vec<String>),
}

/// The type of a key's value, and which values are allowed.
#[derive(Debug)]
pub enum Kind {
    /// A whole number from `min` to `max`, inclusive. `of` is the unit, or empty if there is none.
    Integer {
        min: u64,
        max: u64,
        of: &'static str,
    },
    /// `true` or `false`.
    Switch,
    /// One of these words.
    OneOf(&'static [&'static str]),
    Text(Rule),
    /// A list of texts that each satisfy `rule`. In plain text, they are separated by commas. The example is
    /// a TOML literal.
    List {
        rule: Rule,
        example: &'static str,
    },
}

/// A condition that a text must satisfy.
#[derive(Debug)]
pub struct Rule {
    /// The rule as shown to users.
    pub says: &'static str,
    /// Returns whether a text satisfies the rule.
    pub holds: fn(&str) -> bool,
}

impl Kind {
    /// Converts a TOML literal. Returns `None` if it has another type or is not allowed.
    pub fn from_toml(&self, literal: &DeValue<'_>) -> Option<Value> {
        let value = match (self, literal) {
            (Kind::Integer { .. }, DeValue::Integer(digits)) => {
                Value::Integer(u64::from_str_radix(digits.as_str(), digits.radix()).ok()?)
            }
            (Kind::Switch, DeValue::Boolean(on)) => Value::Switch(*on),
            (Kind::OneOf(_) | Kind::Text(_), DeValue::String(text)) => Value::Text(text.to_string()),
            (Kind::List { .. }, DeValue::Array(items)) => Value::List(
                items.iter().map(|item| item.get_ref().as_str().map(str::to_owned)).collect::<Option<_>>()?,
            ),
            _ => return None,
        };

        self.allows(&value).then_some(value)
    }

    /// Parses the text of a flag or an environment variable. Returns `None` if it is not allowed.
    pub fn from_text(&self, text: &str) -> Option<Value> {
        let value = match self {
            Kind::Integer { .. } => Value::Integer(text.parse().ok()?),
            Kind::Switch => Value::Switch(text.parse().ok()?),
            Kind::OneOf(_) | Kind::Text(_) => Value::Text(text.to_owned()),
            Kind::List { .. } => Value::List(
                text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect(),
            ),
        };
        self.allows(&value).then_some(value)
    }

    /// Describes the allowed values as they are written in TOML, for an error message.
    pub fn allowed_in_toml(&self) -> String {
        match self {
            Kind::Text(rule) => format!("in quotes, {}", rule.says),
            Kind::OneOf(words) => format!("one of \"{}\"", words.join("\", \"")),
            Kind::List { rule, example } => format!("a list of {}, such as {example}", rule.says),
            _ => self.allowed_in_text(),
        }
    }

    /// Describes the allowed values as they are written in a flag or a variable, for an error message.
    pub fn allowed_in_text(&self) -> String {
        match self {
            Kind::Integer { min, max, of: "" } => format!("a whole number from {min} to {max}"),
            Kind::Integer { min, max, of } => format!("a whole number of {of} from {min} to {max}"),
            Kind::Switch => "true or false".to_owned(),
            Kind::OneOf(words) => format!("one of {}", words.join(", ")),
            Kind::Text(rule) => rule.says.to_owned(),
            Kind::List { rule, .. } => format!("{}, separated by commas", rule.says),
        }
    }

    fn allows(&self, value: &Value) -> bool {
        match (self, value) {
            (Kind::Integer { min, max, .. }, Value::Integer(number)) => (min..=max).contains(&number),
            (Kind::OneOf(words), Value::Text(text)) => words.contains(&text.as_str()),
            (Kind::Text(rule), Value::Text(text)) => (rule.holds)(text),
            (Kind::List { rule, .. }, Value::List(items)) => items.iter().all(|item| (rule.holds)(item)),
            (Kind::Switch, Value::Switch(_)) => true,
            _ => unreachable!("a value is read as its key's kind"),
        }
    }
}
