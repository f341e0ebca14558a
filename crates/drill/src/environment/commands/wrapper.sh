# Runs `nats` or `lifeboat` for a command of a drill. It uses only builtins, because a script can clear its environment.
#
# wrappers.rs sets the variables that begin with `drill_`, and LIFEBOAT_DRILL_SERVERS.
# shellcheck shell=sh disable=SC2154

# The CLI also exits with 1 if it has no server. Messages have no addresses, which can contain passwords.
refuse() {
    printf 'error: the drill did not run %s: %s\n' "$drill_cli" "$1" >&2
    exit 1
}

# Succeeds if each URL of a list is one of the drill.
is_of_drill() {
    _rest=$1,
    while [ -n "$_rest" ]; do
        _address=${_rest%%,*}
        _rest=${_rest#*,}
        _rest=${_rest# }
        _address=${_address#*://}
        _address=${_address%/}
        case $_address in '' | *[/?#]*) return 1 ;; esac
        _address=${_address##*@}
        case $_address in localhost:*) _address=127.0.0.1:${_address#*:} ;; esac
        case ,$LIFEBOAT_DRILL_SERVERS, in *,"$_address",*) ;; *) return 1 ;; esac
    done
}

check_servers() {
    is_of_drill "$2" || refuse "$1 does not lead to the drill's servers; use the drill's \$NATS_URL, or \`contexts\` in the scenario"
}

check_no_proxy() {
    [ -z "$1" ] || refuse "a SOCKS proxy leads to another machine; remove it in drills"
}

# Prints a text field of a context file.
field() {
    _text=
    while read -r _line || [ -n "$_line" ]; do _text=$_text$_line; done <"$1"
    case $_text in *\""$2"\"*) _text=${_text##*\""$2"\"} ;; *) return ;; esac
    case ${_text%%\"*} in *null*) return ;; esac
    _text=${_text#*\"}
    printf %s "${_text%%\"*}"
}

# Sets _context, which is empty if the command has none.
find_context() {
    _context=${NATS_CONTEXT-}
    while [ $# != 0 ] && [ "$1" != -- ]; do
        case $1 in
        --context) _context=${2-} ;;
        --context=*) _context=${1#*=} ;;
        --no-context) _context= && return ;;
        esac
        shift
    done
    if [ -z "$_context" ] && [ -f "$XDG_CONFIG_HOME/nats/context.txt" ]; then
        read -r _context <"$XDG_CONFIG_HOME/nats/context.txt" || :
    fi
}

# Checks the options of `nats`, and sets _servers to the value of --server.
check_options() {
    _servers=
    while [ $# != 0 ] && [ "$1" != -- ]; do
        _option=$1
        shift
        case $_option in
        --server) _servers=${1-} ;;
        --server=*) _servers=${_option#*=} ;;
        --socks-proxy) check_no_proxy "${1-}" && continue ;;
        --socks-proxy=*) check_no_proxy "${_option#*=}" && continue ;;
        -*s*)
            # Short options can be joined, as in `-fs URL` and `-sURL`. A header follows -H.
            case ${_option%%s*} in -*[!a-zA-Z]* | *H*) continue ;; esac
            _servers=${_option#*s}
            _servers=${_servers:-${1-}}
            ;;
        @*)
            [ ! -f "${_option#@}" ] || refuse "the file $_option could name other servers; pass its arguments directly"
            continue
            ;;
        *) continue ;;
        esac
        check_servers --server "$_servers"
    done
}

# With --connect or --select, `nats context` tries the address in a context, whatever NATS_URL is.
check_tried_contexts() {
    case " $* " in *" --connect "* | *" --select "*) ;; *) return ;; esac
    for _file in "$XDG_CONFIG_HOME"/nats/context/*.json; do
        [ -f "$_file" ] || continue
        check_servers "the context ${_file##*/}" "$(field "$_file" url)"
        check_no_proxy "$(field "$_file" socks_proxy)"
    done
    case ${2-} in add | create | save) check_servers "a context without --server" "${_servers:-${NATS_URL-}}" ;; esac
}

# NATS_URL overrides every context. So the CLI can't fall back to its default address, even if it can't read the context.
pin_servers() {
    _servers=${_servers:-${NATS_URL-}}
    if [ -n "$_context" ]; then
        _file=$XDG_CONFIG_HOME/nats/context/$_context.json
        case $_context in *.json) [ ! -f "$_context" ] || _file=$_context ;; esac
        # The CLI would also unselect the current context.
        [ -f "$_file" ] || refuse "unknown context $_context; add it to \`contexts\` in the scenario"
        check_no_proxy "$(field "$_file" socks_proxy)"
        _servers=${_servers:-$(field "$_file" url)}
    fi
    check_servers "the command${_context:+ with the context $_context}" "$_servers"
    export NATS_URL="$_servers"
}

export XDG_CONFIG_HOME="${XDG_CONFIG_HOME:-$drill_home}"
find_context "$@"

# Variables override the address and login of a context, which has to select its own cluster and account.
if [ -n "$_context" ] && [ "$XDG_CONFIG_HOME" = "$drill_home" ] && [ "${NATS_URL-}" = "$drill_url" ]; then
    unset NATS_URL NATS_USER NATS_PASSWORD
    [ "${NATS_CREDS-}" != "${LIFEBOAT_USER_CREDS-}" ] || unset NATS_CREDS
fi

# Lifeboat compares its addresses with LIFEBOAT_DRILL_SERVERS itself.
if [ "$drill_cli" = nats ]; then
    check_options "$@"
    check_no_proxy "${NATS_SOCKS_PROXY-}"
    [ -n "$_servers" ] || [ -z "${NATS_URL-}" ] || check_servers NATS_URL "$NATS_URL"
    check_tried_contexts "$@"
    # `nats context add` would save NATS_URL in place of the context's address.
    case ${1-} in context | ctx) ;; *) pin_servers ;; esac
fi
exec "$drill_program" "$@"
