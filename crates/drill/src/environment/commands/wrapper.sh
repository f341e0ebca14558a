# Runs `nats` or `lifeboat` for a command of a drill. It uses only builtins, because a script can clear its environment.
#
# wrappers.rs sets the variables that begin with `drill_` or `LIFEBOAT_DRILL_`.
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
    is_of_drill "$2" && return
    : >>"$LIFEBOAT_DRILL_REFUSAL"
    refuse "$1 does not lead to the drill's servers; use the drill's \$NATS_URL, or \`contexts\` in the scenario"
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

# Sets _login to `option` or `variable` if the script has a login of its own.
find_login() {
    _login=
    [ "${NATS_USER:-$drill_user}${NATS_CREDS-}${NATS_NKEY-}${NATS_JWT-}" = "$drill_user" ] || _login=variable
    while [ $# != 0 ] && [ "$1" != -- ]; do
        case $1=${2-} in
        --user="$drill_user" | --user="$drill_user"=*) ;;
        --user=* | --creds=* | --nkey=* | --jwt=*) _login=option ;;
        esac
        shift
    done
}

# Sets _text to the argument without the drill's login, which would override the script's in a URL.
remove_login() {
    _text=$1
    _part=$drill_user:$drill_password@
    while [ -n "$_login" ]; do
        case $_text in *"$_part"*) _text=${_text%%"$_part"*}${_text#*"$_part"} ;; *) break ;; esac
    done
}

# Succeeds if this machine lacks a file that the script names, and notes that for the result.
is_absent() {
    case $1 in '' | *://* | *-----*) return 1 ;; esac
    [ ! -e "$1" ] && printf '%s\n' "$1" >>"$drill_absent"
}

# Takes a variable, its value, and the drill's file for it, which is empty without TLS.
adapt_certificate() {
    is_absent "$2"
    if [ -z "$3" ] || [ "$drill_options:$_login:${2:-$3}" = "required:option:$3" ]; then unset "$1"; else export "$1=$3"; fi
}

# The drill knows the user of a credentials file by the name of that file, and checks no password.
log_in_as_file() {
    _name=${1##*/}
    export NATS_USER="${_name%.*}" NATS_PASSWORD=unchecked
    unset NATS_CREDS
}

export XDG_CONFIG_HOME="${XDG_CONFIG_HOME:-$drill_home}"
find_context "$@"
_login=
[ "$drill_options" = unchanged ] || find_login "$@"

# Variables override the address and login of a context, which has to select its own cluster and account.
if [ -n "$_context" ] && [ "$XDG_CONFIG_HOME" = "$drill_home" ] && [ "${NATS_URL-}" = "$drill_url" ]; then
    unset NATS_URL
    [ -n "$_login" ] || unset NATS_USER NATS_PASSWORD
    [ "${NATS_CREDS-}" != "${LIFEBOAT_USER_CREDS-}" ] || unset NATS_CREDS
fi

if [ -n "$_login" ]; then
    [ "${NATS_USER-}" != "$drill_user" ] || unset NATS_USER
    [ "${NATS_PASSWORD-}" != "$drill_password" ] || unset NATS_PASSWORD
    [ -z "${NATS_URL-}" ] || { remove_login "$NATS_URL" && NATS_URL=$_text; }
    [ "$_context" != lifeboat ] || { _context=lifeboat-address && export NATS_CONTEXT="$_context"; }
    ! is_absent "${NATS_CREDS-}" || log_in_as_file "$NATS_CREDS"
fi

if [ "$drill_options" != unchanged ]; then
    adapt_certificate NATS_CA "${NATS_CA-}" "$drill_ca"
    adapt_certificate NATS_CERT "${NATS_CERT-}" "$drill_cert"
    adapt_certificate NATS_KEY "${NATS_KEY-}" "$drill_key"

    # Each argument moves from the start of the list to its end. _option is set if the argument is the value of that option.
    _option=
    for _argument; do
        shift
        case $_option:$_argument in
        :--) _option=-- ;;
        :--tlsfirst | :--tls-first) [ "$drill_tls_first" = true ] || continue ;;
        :--tls*=* | :--creds=*) _option=${_argument%%=*} _argument=${_argument#*=} ;;
        :--tlsca | :--tlscert | :--tlskey | :--tls-ca | :--tls-cert | :--tls-key | :--creds) _option=$_argument && continue ;;
        esac
        case $_option in
        '' | --) remove_login "$_argument" && set -- "$@" "$_text" && continue ;;
        *ca) _text=$drill_ca ;;
        *cert) _text=$drill_cert ;;
        *key) _text=$drill_key ;;
        --creds) _text=$_argument ;;
        *) set -- "$@" "$_option=$_argument" && _option= && continue ;;
        esac
        if is_absent "$_argument" && [ "$_option" = --creds ]; then
            log_in_as_file "$_argument"
        elif [ -n "$_text" ]; then
            set -- "$@" "$_option" "$_text"
        fi
        _option=
    done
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
