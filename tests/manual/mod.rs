//! The manual and the help texts: their examples run, their links lead somewhere, and searches find the right page.

mod brief;
mod commands;
mod guide;
mod help;
mod help_examples;
mod help_outcomes;
mod pages;
mod searching;
