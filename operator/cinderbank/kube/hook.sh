# Runs one hook in a container of the application. kube/hooks.py starts it as
#
#     sh -c 'eval "$0"' THIS_TEXT check|freeze|thaw FOLDER TOKEN HOOK TIMEOUT MAX_FREEZE BEFORE AFTER READY_LINE
#
# `check` runs no command of the hook and leaves nothing behind. It prints what would prevent a freeze, or `able`.
# `freeze` starts a watchdog process, which runs BEFORE, waits for `thaw` or for MAX_FREEZE seconds, and runs AFTER.
# Requests can be repeated. Each prints the state within two seconds: busy, running, frozen, or "ended [PROBLEM...]".
# `freeze` prints "failed PROBLEM" while AFTER still runs, so that the other Pods can be thawed without waiting for it.

# The arguments move into the environment. Otherwise a hook such as `pkill -STOP -f shop` would stop its own watchdog.
if [ $# -gt 1 ]; then
    export HOOK_SCRIPT="$0" HOOK_FOLDER="$2" HOOK_TOKEN="$3" HOOK_NAME="$4" HOOK_TIMEOUT="$5" HOOK_MAX_FREEZE="$6"
    export HOOK_BEFORE="$7" HOOK_AFTER="$8" HOOK_READY_LINE="$9"
    exec sh -c 'eval "$HOOK_SCRIPT"' cinderbank-hook "$1"
fi
request=$1 all=$HOOK_FOLDER/cinderbank-hook
here=$all.$HOOK_TOKEN.$HOOK_NAME

# clock: sets $now to the uptime in seconds, because the wall clock may jump.
clock() { read -r now _ </proc/uptime; now=${now%.*}; }
pause() { sleep 0.1 2>/dev/null || sleep 1; }
has() { [ -e "$here/$1" ]; }
problem() { echo "$*" >"$here/problem"; }

# within SECONDS COMMAND...: repeats the command until it succeeds. Fails after SECONDS.
within() {
    clock
    limit=$((now + $1))
    shift
    until "$@"; do
        clock
        [ "$now" -le "$limit" ] || return 1
        pause
    done
}

# alive PID: true if the process exists and is not a zombie. Sets $parent and $started.
alive() {
    read -r stat 2>/dev/null <"/proc/$1/stat" || return 1
    set -- ${stat##*) }
    parent=$2 started=${20}
    [ "$1" != Z ]
}

# stop PID: kills children first, so that their parent reaps them. PostgreSQL as PID 1 restarts if it reaps a killed one.
stop() {
    for _ in 1 2 3; do
        for path in /proc/[0-9]*; do
            if alive "${path#/proc/}" && [ "$parent" = "$1" ]; then stop "${path#/proc/}"; fi
        done
        alive "$1" || return 0
    done
    # Wait for the exit: a killed fsfreeze still finishes its system call, and AFTER must not run before that.
    if kill -9 "$1"; then while alive "$1"; do pause; done; fi
    pause
}

has_exited() { ! alive "$child"; }
is_ready() { grep -qxF -e "$HOOK_READY_LINE" "$here/output"; }
is_over() { has_exited || has thaw; }
is_ready_or_over() { is_ready || is_over; }

# note NAME: records the process that was started last. runs NAME: true if it still runs; sets $pid.
note() { alive $! && echo "$! $started" >"$here/$1"; }
runs() { read -r pid since 2>/dev/null <"$here/$1" && alive "$pid" && [ "$started" = "$since" ]; }

# finish before|after SECONDS [CONDITION]: waits for the command. If it fails, $failure says how.
finish() {
    if within "$2" "${3:-has_exited}"; then failure=stopped; else failure=$1-timeout; fi
    if has_exited; then
        wait "$child" && return
        failure="$1-exit $?"
    else
        stop "$child"
    fi
    return 1
}

hold() {
    true >"$here/frozen"
    within "$HOOK_MAX_FREEZE" has thaw || problem expired
}

run_before() {
    sh -ec 'eval "$HOOK_BEFORE"' &
    child=$!
    note command
    if finish before "$HOOK_TIMEOUT" is_over; then hold; else problem "$failure"; fi
}

# Only the watchdog writes to the command's input, so the session also ends if the watchdog is killed.
run_session() {
    mkfifo "$here/input"
    sh -ec 'eval "$HOOK_BEFORE"' >"$here/output" <"$here/input" &
    child=$!
    note command
    exec 3>"$here/input"
    within "$HOOK_TIMEOUT" is_ready_or_over
    if is_ready; then
        hold
        if has_exited; then problem released; fi
        exec 3>&-
        finish before "$HOOK_TIMEOUT" || problem "$failure"
    else
        exec 3>&-
        if finish before 1; then failure=not-ready; fi
        if has thaw; then problem stopped; else problem "$failure"; fi
    fi
}

# Stops a BEFORE that has outlived its watchdog, because it could freeze the application again once AFTER has run.
recover() {
    problem lost
    if runs command; then
        child=$pid
        within 1 has_exited || stop "$child"
    fi
}

run_after() {
    for _ in 1 2 3; do
        sh -ec 'eval "$HOOK_AFTER"' &
        child=$!
        finish after "$HOOK_TIMEOUT" && return
        sleep 1
    done
    echo "$failure" >>"$here/problem"
}

detach() {
    $(command -v setsid) sh -c 'eval "$HOOK_SCRIPT"' cinderbank-hook "$1" </dev/null >/dev/null 2>>"$here/log" &
    note watchdog
}

# True if another set's hook is active: its AFTER would end our freeze. Deletes folders that expired over an hour ago.
is_busy() {
    for other in "$all".*; do
        case $other in "$all.$HOOK_TOKEN".*) continue ;; esac
        read -r over 2>/dev/null <"$other/over" || continue
        if [ "$now" -gt $((over + 3600)) ]; then rm -rf "$other"; fi
        if [ "$now" -le "$over" ] && [ ! -e "$other/ended" ]; then return 0; fi
    done
    return 1
}

is_frozen() { has frozen && ! has thaw && ! has problem; }
is_settled() { has ended || is_frozen; }

check() {
    for tool in grep mkdir rm sleep ${HOOK_READY_LINE:+mkfifo}; do
        command -v "$tool" >/dev/null && alive $$ || { echo no-tools; return; }
    done
    clock
    if ! echo >"$all-check.$$"; then echo no-folder; elif is_busy; then echo busy; else echo able; fi
    rm -f "$all-check.$$"
}

case $request in
check)
    check
    exit 0
    ;;
watch | recover)
    trap 'problem lost; true >"$here/thaw"' HUP TERM
    if [ "$request" = recover ]; then recover; elif [ "$HOOK_READY_LINE" ]; then run_session; else run_before; fi
    run_after
    true >"$here/ended"
    exit 0
    ;;
esac

if mkdir -m 755 "$here" 2>/dev/null; then
    clock
    echo $((now + HOOK_MAX_FREEZE + 5 * HOOK_TIMEOUT + 15)) >"$here/over" || { rm -r "$here"; echo ended no-folder; exit 0; }
    (umask 077; true >"$here/log"; true >"$here/output")
    if [ "$request" = thaw ]; then
        # A freeze request that arrives later finds the folder, and does nothing.
        problem lost
        true >"$here/ended"
    elif is_busy; then
        rm -r "$here"
        echo busy
        exit 0
    else
        detach watch
    fi
elif [ ! -d "$here" ]; then
    echo ended no-folder
    exit 0
elif ! runs watchdog && ! has ended; then
    true >"$here/thaw"
    detach recover
fi
if [ "$request" = thaw ]; then true >"$here/thaw"; fi
within 1 is_settled
if has ended; then
    found=
    if has problem; then found=$(grep . "$here/problem") || found=no-folder; fi
    echo ended $found
elif is_frozen; then
    echo frozen
elif [ "$request" = freeze ] && [ -s "$here/problem" ]; then
    echo failed $(grep . "$here/problem")
else
    echo running
fi
