#[cfg(test)]
pub(crate) mod queue;
