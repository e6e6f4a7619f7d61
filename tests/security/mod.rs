//! Who may read what, and what topicfs must not reveal or leave behind.

mod access;
mod access_times;
mod created_rights;
mod logs;
mod printable;
pub mod provider;
mod rights;
mod secrets;
mod team;
pub mod trust;
