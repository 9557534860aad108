//! Tables, column by column: what it is called, what stands in it, and whether it is a number.

use super::Text;

#[derive(Clone, Debug, Default)]
pub struct Table {
    pub(super) columns: Vec<Column>,
    pub(super) rows: Vec<Row>,
    pub(super) stacked: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Column {
    pub title: String,
    /// What several columns side by side have in common.
    pub group: &'static str,
    pub meaning: &'static str,
    pub number: bool,
    /// Too much for a terminal.
    pub wide: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Row {
    pub cells: Vec<Text>,
    /// Of less interest than the others.
    pub faint: bool,
}

/// A table that is being made, with the things that its rows are of.
pub struct Rows<T> {
    of: Vec<T>,
    group: &'static str,
    wide: bool,
    table: Table,
}

impl<T> Rows<T> {
    pub fn of(things: impl IntoIterator<Item = T>) -> Self {
        let of: Vec<T> = things.into_iter().collect();
        Self {
            group: "",
            wide: false,
            table: Table {
                columns: Vec::new(),
                stacked: false,
                rows: vec![Row::default(); of.len()],
            },
            of,
        }
    }

    pub fn text<C: Into<Text>>(self, title: impl Into<String>, cell: impl Fn(&T) -> C) -> Self {
        self.column(title.into(), false, cell)
    }

    pub fn number<C: Into<Text>>(self, title: impl Into<String>, cell: impl Fn(&T) -> C) -> Self {
        self.column(title.into(), true, cell)
    }

    fn column<C: Into<Text>>(
        mut self,
        title: String,
        number: bool,
        cell: impl Fn(&T) -> C,
    ) -> Self {
        self.table.columns.push(Column {
            title,
            group: self.group,
            meaning: "",
            number,
            wide: self.wide,
        });
        for (row, thing) in self.table.rows.iter_mut().zip(&self.of) {
            row.cells.push(cell(thing).into());
        }
        self
    }

    /// What the last column tells.
    pub fn meaning(mut self, meaning: &'static str) -> Self {
        if let Some(column) = self.table.columns.last_mut() {
            column.meaning = meaning;
        }
        self
    }

    /// What the columns from here on have in common; empty: nothing.
    pub fn group(mut self, group: &'static str) -> Self {
        self.group = group;
        self
    }

    /// Whether the columns from here on are too much for a terminal.
    pub fn wide(mut self, wide: bool) -> Self {
        self.wide = wide;
        self
    }

    /// On a phone each row becomes a paragraph, so that nothing of it has to be scrolled to.
    pub fn stacked(mut self) -> Self {
        self.table.stacked = true;
        self
    }

    pub fn faint(mut self, is_faint: impl Fn(&T) -> bool) -> Self {
        for (row, thing) in self.table.rows.iter_mut().zip(&self.of) {
            row.faint = is_faint(thing);
        }
        self
    }
}

impl<T> From<Rows<T>> for Table {
    fn from(rows: Rows<T>) -> Self {
        rows.table
    }
}

/// Titles of columns where nothing stands above them: the first of a group says what they have in common.
pub(super) fn titles<'a>(columns: impl Iterator<Item = &'a Column>) -> Vec<String> {
    let mut before = "";
    let title = |column: &'a Column| match std::mem::replace(&mut before, column.group) {
        same if same == column.group => column.title.clone(),
        _ => format!("{} {}", column.group, column.title)
            .trim_start()
            .to_owned(),
    };
    columns.map(title).collect()
}
