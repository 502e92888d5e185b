//! Notices quotes that their writer meant as text. The parser would drop them, and join the rows between two.

/// True if text follows a closing quote, or if each line of a row with tabs could be a whole row.
pub fn look_stray(row: &str, delimiter: u8, columns: usize) -> bool {
    let row = row.trim_matches(['\r', '\n']);
    let delimiter = char::from(delimiter);
    let joins_rows = delimiter == '\t'
        && columns > 1
        && row.contains('\n')
        && row.lines().all(|line| line.split(delimiter).count() == columns);
    joins_rows || has_text_after_closing_quote(row, delimiter)
}

fn has_text_after_closing_quote(mut rest: &str, delimiter: char) -> bool {
    loop {
        let is_quoted = rest.starts_with('"');
        // A doubled quote reads as the end of one quoted piece and the start of the next.
        while let Some((_, after)) = rest.strip_prefix('"').and_then(|inner| inner.split_once('"')) {
            rest = after;
        }
        let (unquoted, next) = rest.split_once(delimiter).unwrap_or((rest, ""));
        let is_stray = is_quoted && !unquoted.trim().is_empty();
        if is_stray || next.is_empty() {
            return is_stray;
        }
        rest = next;
    }
}

/// Returns for each cell of a row whether it starts with a quote.
pub fn quoted_cells(row: &str, delimiter: u8) -> Vec<bool> {
    let mut cells = Vec::new();
    let (mut is_cell_start, mut is_in_quotes) = (true, false);
    for byte in row.trim_matches(['\r', '\n']).bytes() {
        cells.extend(is_cell_start.then_some(byte == b'"'));
        is_in_quotes ^= byte == b'"' && cells.last() == Some(&true);
        is_cell_start = byte == delimiter && !is_in_quotes;
    }
    cells
}
