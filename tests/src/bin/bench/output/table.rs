//! A Markdown table that omits its empty columns.

pub(super) struct Table<const COLUMNS: usize> {
    head: [String; COLUMNS],
    rows: Vec<[String; COLUMNS]>,
}

impl<const COLUMNS: usize> Table<COLUMNS> {
    pub(super) fn new(head: [&str; COLUMNS]) -> Self {
        Self { head: head.map(str::to_owned), rows: Vec::new() }
    }

    pub(super) fn add(&mut self, row: [String; COLUMNS]) {
        self.rows.push(row);
    }

    /// Omits the columns with these headings.
    pub(super) fn without(mut self, headings: &[&str]) -> Self {
        for row in &mut self.rows {
            for (cell, heading) in row.iter_mut().zip(&self.head) {
                if headings.contains(&heading.as_str()) {
                    cell.clear();
                }
            }
        }
        self
    }

    /// Returns the table below a heading, or nothing if it has no rows.
    pub(super) fn section(&self, title: &str) -> String {
        if self.rows.is_empty() {
            return String::new();
        }
        let rule = std::array::from_fn(|_| "---".to_owned());
        let rows = [&self.head, &rule].into_iter().chain(&self.rows);
        format!("## {title}\n\n{}\n", rows.map(|row| self.line(row)).collect::<String>())
    }

    fn line(&self, row: &[String; COLUMNS]) -> String {
        let is_used = |column: &usize| self.rows.iter().any(|row| !row[*column].is_empty());
        let cell = |column: usize| match row[column].as_str() {
            "" => " |".to_owned(),
            text => format!(" {} |", text.replace('|', "\\|")),
        };
        format!("|{}\n", (0..COLUMNS).filter(is_used).map(cell).collect::<String>())
    }
}
