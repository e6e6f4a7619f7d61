#!/usr/bin/env bash
# Counts the instructions of the most important loops. Fails if one exceeds its limit in docs/development/benchmarks.md.
#
#   benches/count.sh [WORD..]                  # only loops whose name contains one of the words; by default all
#   TOPICFS_BLESS=1 benches/count.sh           # updates the table
#
# It counts the build that CI's tests use, which is optimised but has overflow checks. Another build would take five minutes.
# Needs valgrind.
set -euo pipefail
cd "$(dirname "$0")/.."
CARGO_PROFILE_DEV_OPT_LEVEL=2 exec cargo bench --quiet --locked --workspace --profile dev --bench instructions -- "$@"
