/** The set of commands, those that `--help` shows, and where a guessed or misspelt one leads. */

import { expect } from 'chai'
import type { Command } from 'commander'
import { unknownCommand } from '../../../src/cli/help/guesses.ts'
import { subcommandOf } from '../../../src/cli/help/help-command.ts'
import { equivalents, pointers } from '../../../src/cli/help/other-names.ts'
import { addMainCommands } from '../../../src/main/commands/all.ts'
import { commandTree } from '../../../tools/reference.ts'
import { createFakeCluster } from '../../sdk/fakes/cluster.ts'
import { runHoldfast, runOnFake, type Said } from '../../support/command-line.ts'
import { onCluster } from '../undo/kit.ts'

/** New features add subcommands, and no name to this list. */
const topLevel = `
  address alert apply archive assume-role backup balance bench bucket cat cert chunk clock completion console cp defaults
  deletes disk doctor drill du env erase erasure export find fsck gateway get grant group help incident key ls machine
  master-key mb meta migrate mv nbd node policy profile put quota rb rehearse repair replication replicator restore revert
  rm role s3 scrub security server share stat status storage sync takeover tasks token undo up upgrade usage user volume
  watch webhook whoami witness`
  .trim()
  .split(/\s+/)

const withSubcommands = (command: Command): Command[] => [command, ...command.commands.flatMap(withSubcommands)]

function run(line: string): Promise<Said> {
  return runHoldfast(line.split(' '), { connect: () => Promise.reject(new Error('unused')) }, addMainCommands)
}

/** Each line that the typed words of a row stand for. */
function linesOf(typed: string): string[][] {
  return typed
    .split(' ')
    .reduce<string[][]>(
      (lines, words) => lines.flatMap((line) => words.split('|').map((word) => [...line, word])),
      [[]],
    )
}

describe('the commands', () => {
  it('are a fixed set at the top level, and "help commands" describes each', async () => {
    expect((await commandTree()).commands.map((one) => one.name())).to.have.members(topLevel)
    expect((await run('help commands')).out.match(/(?<=^ {2})\S+/gm)).to.have.members(topLevel)
  })

  it('are at most 40 in --help', async () => {
    const { out } = await run('--help')
    const lists = out.slice(out.indexOf('Main commands:'), out.indexOf('Each command')).replace(/^.*:/gm, '')
    const shown = [...new Set([...(out.match(/(?<=^ {2})[a-z-]+(?= {2})/gm) ?? []), ...lists.trim().split(/\s+/)])]
    expect(topLevel).to.include.members(shown)
    expect(shown).to.include.members(['server', 'undo', 'archive', 'put']).and.have.length.at.most(40)
  })
})

describe('a guessed command', () => {
  it('runs if it has one harmless meaning', async () => {
    const cluster = await createFakeCluster(4)
    const said = async (line: string): Promise<string> => (await runOnFake(cluster, line.split(' '))).out
    expect(await said('bucket create guessed')).to.equal('made bucket guessed\n')
    for (const line of ['bucket ls', 'bucket list', 'list']) expect(await said(line), line).to.include('guessed')
    const usages = { rewind: 'revert', undelete: 'undo', mkdir: 'mb', 'user create': 'user add' }
    for (const [line, name] of Object.entries(usages))
      expect((await run(`${line} --help`)).out, line).to.include(`Usage: holdfast ${name}`)
    expect((await run('help upload')).out).to.include('Usage: holdfast put')
  })

  it('otherwise names the command, and runs nothing', async () => {
    const cases = {
      recover: /holdfast undo .*holdfast archive get.*holdfast help recover/,
      'recover photos --at 2h': /holdfast undo/,
      'recover --help': /holdfast undo/,
      trash: /holdfast ls --deleted/,
      'bucket delete photos': /holdfast rb/,
      'delete photos/a': /holdfast rm/,
      's3 ls': /"holdfast ls"/,
      'admin user add': /"holdfast user add NAME"/,
      'archive restore': /holdfast archive get/,
      'user delete ann': /did you mean rm\?/,
      'key rm HF1': /did you mean revoke\?/,
      'machine status': /did you mean ls\?/,
      'restore photos': /only metadata.*holdfast undo.*holdfast archive get/,
      'restore photos --at 2h': /only metadata.*holdfast undo.*holdfast archive get/,
      restore: /only metadata/,
      backup: /only metadata.*holdfast archive add/,
      'backup photos /mnt/disk': /only metadata.*holdfast archive add/,
    }
    for (const [line, says] of Object.entries(cases)) {
      const { code, out, err } = await run(line)
      expect([code, out], line).to.deep.equal([2, ''])
      expect(err, line).to.match(says)
    }
  })

  it('hides no real command, and leads to one', async () => {
    const program = await commandTree()
    const find = (words: readonly string[]): Command | undefined =>
      words.reduce<Command | undefined>((command, word) => command && subcommandOf(command, word), program)
    for (const line of [...Object.keys(equivalents), ...Object.keys(pointers)].flatMap(linesOf))
      expect(find(line), line.join(' ')).to.equal(undefined)
    for (const target of Object.values(equivalents)) expect(find(target.split(' ')), target).to.not.equal(undefined)
  })

  it('is never corrected to one that destroys something', async () => {
    const harmful = /did you mean (rm|rb|remove|erase|mv|prune|revoke|takeover|failover|recover|replace)\?/
    for (const parent of withSubcommands(await commandTree())) {
      for (const name of parent.commands.map((one) => one.name())) {
        for (const word of [`${name}x`, `x${name.slice(1)}`])
          expect(unknownCommand(parent, word).message).to.not.match(harmful)
      }
    }
    for (const line of ['rn', 'erse', 'remov', 'user rn ann', 'archive prume', 'meta remov', 'help erse'])
      expect((await run(line)).err, line)
        .to.include('unknown command')
        .and.not.include('did you mean')
  })

  it(
    'says after a backup that it holds no objects',
    onCluster(async (t) => {
      const connect = async () => t.connect(t.near, {})
      const { code, out } = await runHoldfast(['backup', `${t.dir}/photos`], { connect }, addMainCommands)
      expect(code).to.equal(0)
      expect(out).to.match(/only metadata.*holdfast archive add/)
    }),
  )
})
