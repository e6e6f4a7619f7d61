//! A value with its scalars in the form that their columns store. Cells never leave the process.
//!
//! | value | bytes |
//! |---|---|
//! | null | [`NULL`] |
//! | a boolean, or a scalar with a width | [`VALUE`], its bytes |
//! | text or binary | [`VALUE`], the length (4 bytes, little-endian), its bytes |
//! | a list | [`VALUE`], the items, [`END`] |
//! | a map | [`VALUE`], keys and values in turns, [`END`] |
//! | a struct | [`VALUE`], its fields, [`END`]. A field that is left out is null |
//! | a field | [`VALUE`], its index (2 bytes, little-endian), its value |

pub(crate) const NULL: u8 = 0;
pub(crate) const VALUE: u8 = 1;
pub(crate) const END: u8 = 2;
