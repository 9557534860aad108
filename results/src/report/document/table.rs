//! Tables, which are built column by column from a title and a function that produces each cell.

use super::Text;

#[derive(Clone, Debug, Default)]
pub struct Table {
    pub(super) columns: Vec<Column>,
    pub(super) rows: Vec<Row>,
    pub(super) stacked: bool,
    pub(super) even: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Column {
    pub title: String,
    /// A label that adjacent columns share.
    pub group: &'static str,
    pub meaning: &'static str,
    pub number: bool,
    /// Whether the terminal omits this column.
    pub wide: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Row {
    pub cells: Vec<Text>,
    /// Whether the row is dimmed because it is less important.
    pub faint: bool,
}

/// A table builder, which holds one item for each row.
pub struct Rows<T> {
    items: Vec<T>,
    group: &'static str,
    wide: bool,
    table: Table,
}

impl<T> Rows<T> {
    pub fn new(items: impl IntoIterator<Item = T>) -> Self {
        let items: Vec<T> = items.into_iter().collect();
        Self {
            group: "",
            wide: false,
            table: Table {
                columns: Vec::new(),
                stacked: false,
                even: false,
                rows: vec![Row::default(); items.len()],
            },
            items,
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
        for (row, item) in self.table.rows.iter_mut().zip(&self.items) {
            row.cells.push(cell(item).into());
        }
        self
    }

    /// Sets the tooltip of the last column.
    pub fn meaning(mut self, meaning: &'static str) -> Self {
        if let Some(column) = self.table.columns.last_mut() {
            column.meaning = meaning;
        }
        self
    }

    /// Sets the group label of the following columns. An empty label ends the group.
    pub fn group(mut self, group: &'static str) -> Self {
        self.group = group;
        self
    }

    /// Sets whether the terminal omits the following columns.
    pub fn wide(mut self, wide: bool) -> Self {
        self.wide = wide;
        self
    }

    /// Shows each row as a paragraph on narrow screens, to avoid horizontal scrolling.
    pub(crate) fn stacked(mut self) -> Self {
        self.table.stacked = true;
        self
    }

    /// Gives all columns the same width on a page, and wraps their text.
    pub(crate) fn even(mut self) -> Self {
        self.table.even = true;
        self
    }

    pub(crate) fn faint(mut self, is_faint: impl Fn(&T) -> bool) -> Self {
        for (row, item) in self.table.rows.iter_mut().zip(&self.items) {
            row.faint = is_faint(item);
        }
        self
    }
}

impl<T> From<Rows<T>> for Table {
    fn from(rows: Rows<T>) -> Self {
        rows.table
    }
}

/// Returns the column titles for formats with a single header row. The first title of a group is prefixed with its
/// label.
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
