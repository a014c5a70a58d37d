//! Describes the JSON values that a type allows. Rust and TypeScript types are both translated to this form.

use std::collections::BTreeMap;

pub type Fields = BTreeMap<String, Shape>;

#[derive(Debug, PartialEq)]
pub enum Shape {
    /// The page does not read the value.
    Unknown,
    /// The field is left out.
    Absent,
    Null,
    Boolean,
    Number,
    String,
    /// Exactly this string.
    Literal(String),
    Array(Box<Shape>),
    Object(Fields),
    Union(Vec<Shape>),
}

impl Shape {
    pub fn or(self, other: Shape) -> Shape {
        Shape::Union(vec![self, other])
    }

    pub fn into_fields(self) -> Fields {
        let Shape::Object(fields) = self else { panic!("{self:?} has no fields") };
        fields
    }

    /// Checks that `declared` allows every value of this shape, and names no field that is never sent. It may
    /// leave fields out that the page does not read.
    pub fn fits(&self, declared: &Shape) -> Result<(), String> {
        match (self, declared) {
            (Shape::Union(cases), _) => cases.iter().try_for_each(|case| case.fits(declared)),
            (_, Shape::Union(cases)) => {
                let errors: Vec<_> = cases.iter().filter_map(|case| self.fits(case).err()).collect();
                if errors.len() < cases.len() { Ok(()) } else { Err(errors.join("; ")) }
            }
            (Shape::Array(sent), Shape::Array(declared)) => sent.fits(declared),
            (Shape::Object(sent), Shape::Object(declared)) => {
                for (name, shape) in declared.iter().filter(|(_, shape)| **shape != Shape::Unknown) {
                    let field = sent.get(name).ok_or_else(|| format!("{name} is never sent"))?;
                    field.fits(shape).map_err(|error| format!("{name}: {error}"))?;
                }
                Ok(())
            }
            (Shape::Literal(_), Shape::String) => Ok(()),
            _ if self == declared => Ok(()),
            _ => Err(format!("{self:?} is not {declared:?}")),
        }
    }
}
