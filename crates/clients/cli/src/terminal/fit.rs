//! Fits text and tables into the width of a terminal. Pure.

use console::measure_text_width;

use super::text::columns;

/// The indent of continuation lines if the first line has none. Otherwise they keep the first line's indent.
const HANGING_INDENT: usize = 4;

/// Wraps the lines that are too long. A word or a `command` is never broken, so that it can be copied.
pub fn wrap(text: &str, width: usize) -> String {
    text.lines().map(|line| wrap_line(line, width) + "\n").collect()
}

fn wrap_line(line: &str, width: usize) -> String {
    if measure_text_width(line) <= width {
        return line.into();
    }

    let indent = line.len() - line.trim_start_matches(' ').len();
    let hanging = if indent == 0 { HANGING_INDENT } else { indent };
    let mut is_command = false;
    let words = line.split(|c| {
        is_command ^= c == '`';
        c == ' ' && !is_command
    });

    let mut text = " ".repeat(indent);
    let mut column = indent;
    for (number, word) in words.filter(|word| !word.is_empty()).enumerate() {
        if number > 0 && column + 1 + measure_text_width(word) > width {
            text += &format!("\n{:hanging$}", "");
            column = hanging;
        } else if number > 0 {
            text.push(' ');
            column += 1;
        }
        text += word;
        column += measure_text_width(word);
    }
    text
}

/// Formats a table, and drops the `optional` columns in the given order until it fits into `width`.
pub fn table<const N: usize>(
    head: [&str; N],
    rows: Vec<[String; N]>,
    optional: &[&str],
    width: usize,
) -> String {
    let mut lines: Vec<Vec<String>> =
        std::iter::once(head.map(String::from)).chain(rows).map(Vec::from).collect();

    for name in optional {
        if columns(&lines).lines().all(|line| measure_text_width(line) <= width) {
            break;
        }
        let column = lines[0].iter().position(|heading| heading == name).expect("the table has this column");
        for line in &mut lines {
            line.remove(column);
        }
    }

    columns(&lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lines_break_between_words() {
        for (text, wrapped) in [
            ("a  table  row\n\n", "a  table  row\n\n"),
            ("one two three four five six", "one two three four\n    five six\n"),
            ("  then run `rusty-kv doctor`, now", "  then run\n  `rusty-kv doctor`,\n  now\n"),
            ("前门前门前门 后门后门后门", "前门前门前门\n    后门后门后门\n"),
            ("is \x1b[32mhealthy and well\x1b[0m", "is \x1b[32mhealthy and well\x1b[0m\n"),
        ] {
            assert_eq!(wrap(text, 20), wrapped);
        }
    }

    #[test]
    fn optional_columns_go_in_order() {
        let fitted =
            |width| table(["A", "B", "C"], vec![["a", "b", "c"].map(String::from)], &["B", "C"], width);
        assert_eq!([7, 6, 3].map(fitted), ["A  B  C\na  b  c\n", "A  C\na  c\n", "A\na\n"]);
    }
}
