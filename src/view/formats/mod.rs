//! Renders one record as bytes. The result depends only on the record and the settings, so this folder imports nothing else of `view`.
//!
//! | module | content |
//! |---|---|
//! | [`mod@format`], [`encoding`], [`template`] | the formats; encodings of keys and values; parses the formats of users |
//! | [`renderer`] | the settings of one partition, and the stage that decodes keys and values |
//! | `render` | renders and measures a record in any format |
//! | [`text`], [`jsonl`], [`tsv`], [`csv`], [`record_json`], `template_output` | one format each |
//! | `json` | numbers and bytes in JSON |
//! | `table_text` | finds bytes in `.csv` and `.tsv` that are no text |

pub mod csv;
pub mod encoding;
pub mod format;
pub(crate) mod json;
pub mod jsonl;
pub mod record_json;
mod render;
pub mod renderer;
pub(crate) mod table_text;
pub mod template;
mod template_output;
pub mod text;
pub mod tsv;
