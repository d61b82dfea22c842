/**
 * Shell completion scripts that query the binary for candidates (see complete.ts). NAME is a placeholder for
 * the binary's name.
 */
import type { shells } from "./complete.ts";

const bash = `# bash completion for NAME
__NAME_complete() {
  local line directive=0 words typed="\${COMP_LINE:0:COMP_POINT}"
  # COMP_WORDS is also split at "=" and ":".
  read -a words <<<"$typed"
  [[ $typed == *[[:space:]] ]] && words+=("")
  COMPREPLY=()
  while IFS= read -r line; do
    case "$line" in
      :[0-9]*) directive="\${line#:}" ;;
      *) COMPREPLY+=("\${line%%$'\\t'*}") ;;
    esac
  done < <("\${words[0]/#\\~/$HOME}" __complete "\${words[@]:1}" 2>/dev/null)
  if [ "$directive" = 4 ]; then
    compopt +o default 2>/dev/null
  fi
  return 0
}
complete -o default -F __NAME_complete NAME
`;

const zsh = `#compdef NAME
compdef _NAME NAME

_NAME() {
  local line directive=0
  local -a candidates
  while IFS= read -r line; do
    case "$line" in
      :[0-9]*) directive="\${line#:}" ;;
      *) candidates+=("\${\${line//:/\\\\:}/$'\\t'/:}") ;;
    esac
  done < <("\${words[1]}" __complete "\${(@)words[2,CURRENT]}" 2>/dev/null)
  compset -P 1 '--*='
  if (( \${#candidates} )); then
    _describe 'NAME' candidates
  elif [[ "$directive" != 4 ]]; then
    _files
  fi
}

if [ "\${funcstack[1]}" = "_NAME" ]; then
  _NAME
fi
`;

const fish = `# fish completion for NAME
function __NAME_complete
    set -l words (commandline -opc)
    set -l word (commandline -ct)
    set -l flag (string match -r -- '^--[^=]*=' "$word")
    for line in ($words[1] __complete $words[2..] "$word" 2>/dev/null)
        switch $line
            case :0
                __fish_complete_path (string replace -r -- '^--[^=]*=' '' "$word") | string replace -r -- '^' "$flag"
            case :4
            case '*'
                printf '%s\\n' "$flag$line"
        end
    end
end
complete -c NAME -f -a '(__NAME_complete)'
`;

const powershell = `# PowerShell completion for NAME
Register-ArgumentCompleter -Native -CommandName 'NAME' -ScriptBlock {
    param($wordToComplete, $commandAst, $cursorPosition)
    $words = @($commandAst.CommandElements | Where-Object { $_.Extent.StartOffset -lt $cursorPosition } | ForEach-Object { "$_" })
    $rest = @($words | Select-Object -Skip 1)
    if ($wordToComplete -eq '') { $rest += '""' }
    $flag = [regex]::Match($wordToComplete, '^--[^=]*=').Value
    & $words[0] __complete @rest 2>$null | Where-Object { $_ -notmatch '^:[0-9]+$' } | ForEach-Object {
        $name, $description = $_ -split "\`t", 2
        if (-not $description) { $description = $name }
        [System.Management.Automation.CompletionResult]::new("$flag$name", $name, 'ParameterValue', $description)
    }
}
`;

const scripts = { bash, zsh, fish, powershell } as const;

export function completionScript(shell: (typeof shells)[number], name: string): string {
  return scripts[shell].replaceAll("NAME", name);
}

/** Validates the arguments of `completion`. Returns cobra's error message if they are invalid. */
export function checkShell(args: readonly string[], command: string): string | undefined {
  if (args.length !== 1) return `accepts 1 arg(s), received ${args.length}`;
  return Object.hasOwn(scripts, args[0]!) ? undefined : `invalid argument "${args[0]}" for "${command}"`;
}
