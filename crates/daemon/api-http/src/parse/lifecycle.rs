//! Rejects lifecycle configurations of which `s3s` would silently drop a part.
//!
//! `s3s` reads `<Days>3O</Days>` as 3, and skips CDATA, stray text and unknown elements beside the rules. A
//! rule for `<Filter>tmp/</Filter>` would then expire the whole bucket. All other faults are left to `s3s`.

/// The elements that have text. All others contain only elements.
const WITH_TEXT: [&str; 15] = [
    "Date",
    "Days",
    "DaysAfterInitiation",
    "ExpiredObjectDeleteMarker",
    "ID",
    "Key",
    "NewerNoncurrentVersions",
    "NoncurrentDays",
    "ObjectSizeGreaterThan",
    "ObjectSizeLessThan",
    "Prefix",
    "Status",
    "StorageClass",
    "Value",
    // Stands for the text outside of the root element, where a chunked body has its chunk lengths.
    "",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LifecycleXmlError {
    #[error("Days must be a whole number")]
    Days,
    #[error("unexpected element: a configuration must contain only Rule elements")]
    NoRule,
    #[error("there is text where an element belongs; a filter is written <Filter><Prefix>...")]
    StrayText,
    #[error("CDATA and DOCTYPE are not supported; write plain text")]
    Markup,
}

/// Checks `xml` for the faults that `s3s` overlooks. `Ok` does not mean that it is well-formed.
pub fn check(xml: &str) -> Result<(), LifecycleXmlError> {
    let mut open_elements = Vec::new();
    let mut rest = xml;
    while let Some((text, markup)) = rest.split_once('<') {
        let parent = open_elements.last().copied().unwrap_or("");
        let text = text.trim_ascii();
        if parent == "Days" && !text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(LifecycleXmlError::Days);
        }
        if !text.is_empty() && !WITH_TEXT.contains(&parent) {
            return Err(LifecycleXmlError::StrayText);
        }

        let end = if markup.starts_with("!--") { "-->" } else { ">" };
        let Some((tag, after)) = markup.split_once(end) else { break };
        rest = after;

        match tag.as_bytes() {
            [b'!', b'-', b'-', ..] | [b'?', ..] => {}
            [b'!', ..] => return Err(LifecycleXmlError::Markup),
            [b'/', ..] => _ = open_elements.pop(),
            _ => {
                let name = tag.trim_end_matches('/').split_ascii_whitespace().next().unwrap_or_default();
                if open_elements.len() == 1 && name != "Rule" {
                    return Err(LifecycleXmlError::NoRule);
                }
                if !tag.ends_with('/') {
                    open_elements.push(name);
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const XML: &str = "<?xml version=\"1.0\"?>\n<LifecycleConfiguration xmlns=\"http://s3.amazonaws.com/\">\n \
        <!-- a > b --><Rule><ID>a &amp; b</ID><Filter/><Status>Enabled</Status>\n \
        <Expiration><Days>30</Days></Expiration></Rule>\n</LifecycleConfiguration>";

    #[test]
    fn nothing_is_dropped() {
        assert_eq!(check(XML), Ok(()));
        for (right, wrong, error) in [
            (">30<", ">3O<", LifecycleXmlError::Days),
            (">30<", ">1,000<", LifecycleXmlError::Days),
            ("<Filter/>", "<Filter>tmp/</Filter>", LifecycleXmlError::StrayText),
            ("<Filter/>", "<Prefix><![CDATA[tmp/]]></Prefix>", LifecycleXmlError::Markup),
            ("<Rule>", "<Prefix>tmp/</Prefix><Rule>", LifecycleXmlError::NoRule),
        ] {
            assert_eq!(check(&XML.replace(right, wrong)), Err(error), "{wrong}");
        }
    }
}
