#!/usr/bin/env bash
# Counts the instructions of the most important loops. Fails if one exceeds its limit in docs/performance.md.
#
#   benches/count.sh [WORD..]                  # only loops whose name contains one of the words; by default all
#   TOPICFS_BLESS=1 benches/count.sh           # updates the table
#
# topicfs is optimised like a release. Its libraries are those of the tests, where those of these loops are optimised too, so they needn't be built again.
# Needs valgrind.
set -euo pipefail
cd "$(dirname "$0")/.."
export CARGO_INCREMENTAL=0
exec cargo bench --quiet --locked --profile dev --bench instructions \
    --config 'profile.dev.package.topicfs.opt-level = 3' \
    --config 'profile.dev.package.topicfs.codegen-units = 4' \
    --config 'profile.dev.package.topicfs.debug-assertions = false' \
    --config 'profile.dev.package.topicfs.overflow-checks = false' \
    -- "$@"
