/**
 * Prints every command, alias, flag and accepted number of arguments of a build's command line, as a JSON list of lines.
 * Usage: node command-tree-program.js CLI
 */

import { writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'
import type { Command } from 'commander'

function linesOf(command: Command, path: string): string[] {
  const lines = [path]
  for (const { short, long, required, optional, variadic, argChoices } of command.options) {
    const forms = [...(required ? [] : ['']), ...(required || optional ? [' VALUE'] : []), ...(variadic ? ['...'] : [])]
    for (const flag of [short, long].filter((name) => name !== undefined)) {
      lines.push(...forms.map((form) => `${path} ${flag}${form}`))
      lines.push(...(argChoices ?? []).map((choice) => `${path} ${flag} ${choice}`))
    }
  }
  const taken = command.registeredArguments
  const most = taken.some((argument) => argument.variadic) ? 5 : taken.length
  for (let count = taken.filter((argument) => argument.required).length; count <= most; count++) {
    lines.push(`${path} with ${count} arguments`)
  }
  for (const below of command.commands) {
    for (const name of [below.name(), ...below.aliases()]) lines.push(...linesOf(below, `${path} ${name}`))
  }
  return lines
}

const cli = process.argv[2] ?? ''
// The build hands its finished program to its own copy of commander. Catching it there needs no knowledge of the build's files.
const commander = createRequire(cli)('commander') as { Command: typeof Command }
commander.Command.prototype.parseAsync = function (this: Command): never {
  writeFileSync(1, JSON.stringify(linesOf(this, 'holdfast')))
  process.exit(0)
}
process.argv = [process.execPath, cli, '--version']
await import(pathToFileURL(cli).href)
