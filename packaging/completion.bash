# shellcheck shell=bash
# Bash completion for the Sluice programs. It reads commands and options from --help, so it always matches the program.

_sluice_help() {
    ARGP_HELP_FMT=rmargin=9999 "$@" --help 2>/dev/null
}

# The commands that a help text lists: one per line in a group of commands, or as a|b|c in a usage line.
_sluice_commands() {
    if [[ ${1%%$'\n'*} == *' COMMAND'* ]]; then
        sed -n 's/^  \([a-z][a-z-]*\)  *[^ ].*/\1/p' <<<"$1"
    else
        sed -En 's/^(Usage|  or):.*\] ([a-z]+(\|[a-z]+)+).*/\2/p' <<<"$1" | tr '|' '\n'
    fi
}

_sluice() {
    local current=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD - 1]}
    local command=("${COMP_WORDS[0]/#\~/$HOME}") help words next=1
    help=$(_sluice_help "${command[@]}")
    # Descend through the groups of commands. Only words that the help lists are passed to the program.
    while words=$(_sluice_commands "$help") && [[ $words ]]; do
        if ((next == COMP_CWORD)) && [[ $current != -* ]]; then
            mapfile -t COMPREPLY < <(compgen -W "$words" -- "$current")
            return
        fi
        grep -qxF -e "${COMP_WORDS[next]}" <<<"$words" || break
        command+=("${COMP_WORDS[next++]}")
        help=$(_sluice_help "${command[@]}")
    done
    # Bash splits --option=value into three words.
    if [[ $current == = ]]; then
        current=
    elif [[ $previous == = ]]; then
        previous=${COMP_WORDS[COMP_CWORD - 2]}
    fi
    if [[ $current == -* ]]; then
        words=$(grep -oE '^  +(-[^ ]+, )*--[a-z0-9-]+' <<<"$help" | grep -oE -e '--[a-z0-9-]+')
    elif [[ $previous =~ ^--[a-z0-9-]+$ ]]; then
        words=$(sed -n "s/^   *\(-., \)\?$previous\[\?=\([a-z+-]*|[a-z+|-]*\).*/\2/p" <<<"$help" | tr '|' ' ')
    else
        words=
    fi
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$current")
}

complete -o default -F _sluice sluice sluiced sluice-gateway fabric-perf
