//! Derives the JSON shapes of our types from their Rust source. Unlike sample values, that covers every
//! `None` and every variant.
//!
//! It relies on rustfmt's layout, and panics at a type or an attribute that it does not know.

use std::{env, fs, path::PathBuf};

use super::shape::{Fields, Shape};

/// The lines of each item that derives `Serialize`, without the derive, the comments and the closing brace.
pub struct RustTypes(Vec<Vec<String>>);

impl RustTypes {
    /// Collects the items from the Rust files directly in `folders`, which are relative to this crate.
    pub fn read(folders: &[&str]) -> RustTypes {
        let root = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests"));
        let entries = folders.iter().flat_map(|folder| fs::read_dir(root.join(folder)).unwrap());
        let paths = entries.map(|entry| entry.unwrap().path());

        let mut items = Vec::new();
        for path in paths.filter(|path| path.extension().is_some_and(|extension| extension == "rs")) {
            let source = fs::read_to_string(path).unwrap();
            let mut lines = source.lines();
            while lines.any(|line| line.starts_with("#[derive(") && line.contains("Serialize")) {
                let item = lines.by_ref().take_while(|line| *line != "}");
                let item = item.map(|line| line.trim().trim_start_matches("pub ").trim_end_matches(','));
                items.push(
                    item.filter(|line| !line.is_empty() && !line.starts_with("//"))
                        .map(String::from)
                        .collect(),
                );
            }
        }
        RustTypes(items)
    }

    /// Returns the shape of a type as it is written in Rust, such as `Vec<Option<u64>>`.
    pub fn shape(&self, name: &str) -> Shape {
        if let Some(inner) = between(name, "Option<", ">") {
            return self.shape(inner).or(Shape::Null);
        }
        if let Some(inner) = between(name, "Vec<", ">") {
            return Shape::Array(Box::new(self.shape(inner)));
        }

        match name {
            "()" => Shape::Null,
            "bool" => Shape::Boolean,
            "u32" | "u64" | "usize" => Shape::Number,
            // `DisplayTime` implements `Serialize` itself.
            "String" | "&'static str" | "DisplayTime" => Shape::String,
            _ => self.item(name),
        }
    }

    /// Returns the shape of the struct or enum `name`.
    fn item(&self, name: &str) -> Shape {
        let struct_head = format!("struct {name} {{");
        let enum_head = format!("enum {name} {{");
        let candidates: Vec<_> =
            self.0.iter().filter(|item| item.contains(&struct_head) || item.contains(&enum_head)).collect();
        assert_eq!(candidates.len(), 1, "exactly one type named {name} must derive Serialize");

        match candidates[0].as_slice() {
            [head, fields @ ..] if *head == struct_head => self.object(fields.iter().map(String::as_str)),
            [attribute, head, variants @ ..] if *head == enum_head => {
                Shape::Union(variants.iter().map(|variant| self.variant(attribute, variant)).collect())
            }
            _ => panic!("the attributes of {name} are not supported"),
        }
    }

    /// Returns the shape of the fields in `lines`. Each field may follow one serde attribute.
    fn object<'a>(&self, mut lines: impl Iterator<Item = &'a str>) -> Shape {
        let mut fields = Fields::new();
        while let Some(line) = lines.next() {
            let attribute = between(line, "#[serde(", ")]");
            let field = if attribute.is_some() { lines.next().unwrap() } else { line };
            let (name, type_name) = field.split_once(": ").expect(field);

            let (name, shape) = match attribute {
                None => (name, self.shape(type_name)),
                Some("skip") => continue,
                Some("flatten") => {
                    fields.extend(self.shape(type_name).into_fields());
                    continue;
                }
                Some(attribute) if attribute.starts_with("skip_serializing_if") => {
                    let present = between(type_name, "Option<", ">").unwrap_or(type_name);
                    (name, self.shape(present).or(Shape::Absent))
                }
                Some(attribute) => {
                    (between(attribute, "rename = \"", "\"").expect(attribute), self.shape(type_name))
                }
            };
            fields.insert(name.into(), shape);
        }
        Shape::Object(fields)
    }

    /// Returns the shape of one variant. `attribute` is the serde attribute of its enum.
    fn variant(&self, attribute: &str, variant: &str) -> Shape {
        let is_one_word = variant.chars().skip(1).all(char::is_lowercase);
        match between(attribute, "#[serde(", ")]") {
            Some("rename_all = \"lowercase\"" | "rename_all = \"kebab-case\"") if is_one_word => {
                Shape::Literal(variant.to_lowercase())
            }
            Some("untagged") => {
                let content = variant.trim_start_matches(char::is_alphanumeric);
                match between(content, " { ", " }") {
                    Some(fields) => self.object(fields.split(", ")),
                    None => self.shape(between(content, "(", ")").expect(variant)),
                }
            }
            _ => panic!("{variant} with {attribute} is not supported"),
        }
    }
}

fn between<'a>(text: &'a str, prefix: &str, suffix: &str) -> Option<&'a str> {
    text.strip_prefix(prefix)?.strip_suffix(suffix)
}
