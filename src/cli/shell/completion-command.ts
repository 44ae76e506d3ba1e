/**
 * `holdfast completion SHELL`: prints a script that sets up tab completion.
 *
 * The scripts know no commands. They run `holdfast __complete WORD...` on each Tab, so a saved script stays right after an
 * upgrade. The first line of the answer is `files`, `directories` or `words`. Each further line is a word, a tab and a
 * description.
 */

import { Argument, type Command } from 'commander'
import { environmentOf, type Surroundings } from '../context.ts'
import { examples } from '../format.ts'
import { complete } from './complete.ts'

export const completionRequest = '__complete'

const bash = `# Tab completion of holdfast for bash.
_holdfast() {
  local words=() word previous='' kind line
  # Bash splits words at "=", ":" and "@". Join them again.
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD}"; do
    if [[ \${#words[@]} -gt 0 && ($word == [=:@] || $previous == [=:@]) ]]; then
      words[\${#words[@]} - 1]+=$word
    else
      words+=("$word")
    fi
    previous=$word
  done
  COMPREPLY=()
  {
    read -r kind
    while IFS= read -r line; do COMPREPLY+=("\${line%%$'\\t'*}"); done
  } < <("\${COMP_WORDS[0]/#\\~/$HOME}" ${completionRequest} "\${words[@]}" 2>/dev/null)
  case $kind in
    files) compopt -o default ;;
    directories) compopt -o dirnames ;;
  esac
}
complete -F _holdfast holdfast
`

const zsh = `#compdef holdfast
_holdfast() {
  local -a lines candidates
  lines=("\${(@f)$(\${~words[1]} ${completionRequest} "\${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)}")
  compset -P 1 '--[^=]##='
  case $lines[1] in
    files) _files ;;
    directories) _files -/ ;;
    *)
      candidates=("\${(@)\${(@)lines[2,-1]/$'\\t'/:}%:}")
      _describe holdfast candidates
      ;;
  esac
}
if [[ $funcstack[1] == _holdfast ]]; then _holdfast "$@"; else compdef _holdfast holdfast; fi
`

const fish = `# Tab completion of holdfast for fish.
function __holdfast_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    type -q $words[1]; or return
    set -l lines ($words[1] ${completionRequest} $words[2..] "$current" 2>/dev/null)
    set -l option (string match -r -- '^--[^=]+=' "$current")
    set -l value (string replace -r -- '^--[^=]+=' '' "$current")
    set -l candidates $lines[2..]
    switch "$lines[1]"
        case files
            set candidates (__fish_complete_path "$value")
        case directories
            set candidates (__fish_complete_directories "$value")
    end
    string join -- \\n "$option"$candidates
end
complete -c holdfast -f -a '(__holdfast_complete)'
`

const scripts: Readonly<Record<string, string>> = { bash, zsh, fish }

/** Prints the answer to `holdfast __complete WORD...`. */
export async function answerCompletion(
  program: Command,
  words: readonly string[],
  surroundings: Surroundings,
): Promise<void> {
  const completion = await complete(program, words, environmentOf(surroundings))
  const lines =
    typeof completion === 'string'
      ? [completion]
      : ['words', ...completion.map(({ word, description = '' }) => `${word}\t${description.replace(/\s+/g, ' ')}`)]
  surroundings.stdout.write(`${lines.join('\n')}\n`)
}

export function addCompletionCommand(program: Command, surroundings: Surroundings): void {
  program
    .command('completion')
    .description('print a script that sets up tab completion in bash, zsh or fish')
    .addArgument(new Argument('<shell>', 'the shell').choices(Object.keys(scripts)))
    .addHelpText(
      'after',
      examples(
        'source <(holdfast completion bash)    # in ~/.bashrc',
        'source <(holdfast completion zsh)     # in ~/.zshrc, after compinit',
        'holdfast completion fish | source     # in ~/.config/fish/config.fish',
      ),
    )
    .action((shell: string) => {
      surroundings.stdout.write(scripts[shell] ?? '')
    })
}
