//! Parses the part of TypeScript that describes JSON: aliases, interfaces, unions, intersections and arrays.
//! It panics at anything else in a type that it is asked for.

use super::shape::{Fields, Shape};

/// The tokens of a file of declarations.
pub struct Declarations<'a>(Vec<&'a str>);

impl<'a> Declarations<'a> {
    pub fn new(source: &'a str) -> Declarations<'a> {
        let mut tokens = Vec::new();
        let mut rest = source.trim_start();
        while !rest.is_empty() {
            let (token, after) = rest.split_at(token_length(rest).expect("each token has an end"));
            let is_comment = token.starts_with('/');
            if !is_comment {
                tokens.push(token);
            }
            rest = after.trim_start();
        }
        Declarations(tokens)
    }

    /// Parses the alias or interface `name`.
    pub fn shape(&self, name: &str) -> Shape {
        let start = self.0.windows(2).position(|pair| pair == ["type", name] || pair == ["interface", name]);
        let start = start.unwrap_or_else(|| panic!("{name} is not declared"));

        let mut parser = Parser { declarations: self, position: start + 2 };
        if parser.accept("=") {
            let alias = parser.union();
            parser.require(";");
            return alias;
        }

        let inherited = if parser.accept("extends") { parser.operand().into_fields() } else { Fields::new() };
        parser.require("{");
        parser.object(inherited)
    }
}

/// Returns the length of the first token: a comment, a string, a word or a symbol. `None` if it has no end.
fn token_length(text: &str) -> Option<usize> {
    for (open, close) in [("//", "\n"), ("/*", "*/"), ("'", "'")] {
        if let Some(inner) = text.strip_prefix(open) {
            return Some(open.len() + inner.find(close)? + close.len());
        }
    }

    let word_length = text.find(|letter: char| !letter.is_alphanumeric() && letter != '_')?;
    Some(word_length.max(1))
}

/// A recursive-descent parser for one declaration.
struct Parser<'a> {
    declarations: &'a Declarations<'a>,
    position: usize,
}

impl<'a> Parser<'a> {
    /// Parses operands that are joined by `|` or by `&`, which binds tighter.
    fn union(&mut self) -> Shape {
        self.accept("|");
        let mut shape = self.operand();
        while self.accept("&") {
            let mut fields = shape.into_fields();
            fields.extend(self.operand().into_fields());
            shape = Shape::Object(fields);
        }
        if self.accept("|") { shape.or(self.union()) } else { shape }
    }

    /// Parses one type, with any `[]` after it.
    fn operand(&mut self) -> Shape {
        let mut shape = match self.take() {
            "unknown" => Shape::Unknown,
            "null" => Shape::Null,
            "boolean" => Shape::Boolean,
            "number" => Shape::Number,
            "string" => Shape::String,
            "{" => self.object(Fields::new()),
            "(" => {
                let inner = self.union();
                self.require(")");
                inner
            }
            literal if literal.starts_with('\'') => Shape::Literal(literal.trim_matches('\'').into()),
            name => self.declarations.shape(name),
        };

        while self.accept("[") {
            self.require("]");
            shape = Shape::Array(Box::new(shape));
        }
        shape
    }

    /// Parses an object up to its closing brace, and adds its fields to the inherited `fields`.
    fn object(&mut self, mut fields: Fields) -> Shape {
        while !self.accept("}") {
            let name = self.take().trim_matches('\'');
            let is_optional = self.accept("?");
            self.require(":");
            let shape = self.union();
            fields.insert(name.into(), if is_optional { shape.or(Shape::Absent) } else { shape });
            self.accept(";");
        }
        Shape::Object(fields)
    }

    fn take(&mut self) -> &'a str {
        self.position += 1;
        self.declarations.0[self.position - 1]
    }

    /// Consumes the next token if it is `token`, and returns whether it did.
    fn accept(&mut self, token: &str) -> bool {
        let is_next = self.declarations.0[self.position] == token;
        self.position += usize::from(is_next);
        is_next
    }

    fn require(&mut self, token: &str) {
        assert_eq!(self.take(), token);
    }
}
