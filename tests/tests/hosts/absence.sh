# Checks that something is absent. Unlike a comparison or a negated pipeline, they fail if their command fails.

# silent COMMAND…: checks that a command succeeds without output.
silent() { lacks . "$@"; }

# lacks PATTERN COMMAND…: checks that a command succeeds, and that no line of its output matches a pattern.
lacks() {
    local - output status=0
    set +x
    output=$("${@:2}") || return
    grep -aE -- "$1" <<<"$output" >&2 || status=$?
    [ $status = 1 ]
}
