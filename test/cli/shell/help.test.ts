/** Help groups, help topics, tab completion, warnings and tables of the command line. */

import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { expect } from 'chai'
import type { Command } from 'commander'
import type { Environment } from '../../../src/config/environment.ts'
import { examples, table } from '../../../src/cli/format.ts'
import { topicNames } from '../../../src/cli/help/topics.ts'
import { addMainCommands } from '../../../src/main/commands/all.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { commandTree } from '../../../tools/reference.ts'
import { runHoldfast, runOnFake, type Said } from '../../support/command-line.ts'
import { createFakeCluster } from '../../sdk/fakes/cluster.ts'

const program = resolve('dist/src/main/cli.js')
const withSubcommands = (command: Command): Command[] => [command, ...command.commands.flatMap(withSubcommands)]

function run(line: string, environment: Environment = {}): Promise<Said> {
  const connect = (): Promise<never> => Promise.reject(new StoreError('UNAVAILABLE', 'see docs/operating/repair.md'))
  return runHoldfast(line.split(' '), { connect, environment }, addMainCommands)
}

describe('help', () => {
  it('has every command in a group', () => {
    const { stdout } = spawnSync(process.execPath, [program, '--help'], { encoding: 'utf8' })
    expect(stdout).to.match(/Start here:\n {2}server [^]*Store and read data: +mb [^]*Run a cluster: +server\n/)
    const all = spawnSync(process.execPath, [program, 'help', 'commands'], { encoding: 'utf8' }).stdout
    expect(all, 'add the command to src/cli/help/groups.ts')
      .to.include('witness')
      .and.not.match(/^ *Commands:/m)
  })

  it('fits 80 columns for every command', async () => {
    let text = (await run('help commands')).out
    for (const command of withSubcommands(await commandTree()))
      command.configureOutput({ writeOut: (piece) => void (text += piece) }).outputHelp()
    expect(text.match(/^Usage: /gm)).to.have.length.above(200)
    expect(text.split('\n').filter(({ length }) => length > 80)).to.deep.equal([])
  })

  it('lists the own options of a command before the common ones', async () => {
    const { out } = await run('user add --help')
    expect(out).to.match(/\nOptions:\n[^]*--bucket[^]*\nCommon options:\n {2}--json/)
  })

  it('breaks a long example so that a shell reads the same words', () => {
    const line = `printf '%s\\n' --first ${'a'.repeat(40)} --second 'two  words and some more of them' last # remark`
    const printed = (script: string): string => spawnSync('sh', ['-c', script], { encoding: 'utf8' }).stdout
    expect(examples(line)).to.include(' \\\n    --second')
    expect(printed(examples(line).replace('Examples:', '')))
      .to.equal(printed(line))
      .and.include('last')
  })

  it('takes each synonym of a command', async () => {
    const names = {
      'user remove': 'rm',
      'meta rm': 'remove',
      'node maintain': 'maintenance',
      'volume show': 'info',
      'bucket info': 'show',
      list: 'ls',
    }
    for (const [typed, name] of Object.entries(names))
      expect((await run(`${typed} --help`)).out).to.include(`Usage: holdfast ${typed.replace(/\w+$/, name)}|`)
  })

  it('prints and lists every runbook that the source names', async () => {
    const files = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((file) => /\.tsx?$/.test(file))
    const source = files.map((file) => readFileSync(join('src', file), 'utf8')).join('\n')
    const named = source.matchAll(
      /(?:docs\/operating\/|page: ')([a-z-]+)\.md|"holdfast help (?!topics|options|commands)([a-z-]+)"/g,
    )
    const topics = new Set([...named].map(([, page, topic]) => page ?? topic))
    expect(topics.size).to.be.greaterThan(5)
    const listed = (await run('help topics')).out
    for (const topic of topics) {
      expect((await run(`help ${topic}`)).out, topic).to.include(readFileSync(`docs/operating/${topic}.md`, 'utf8'))
      expect(listed).to.match(new RegExp(`^  ${topic} +\\S`, 'm'))
    }
  })

  it('lists each topic once, under its heading in the index of the manual', async () => {
    const { out } = await run('help topics')
    const groups = new Map(
      out.split('\n\n').map((group) => [group.split(':\n')[0], group.match(/(?<=^ {2})\S+/gm) ?? []]),
    )
    expect([...groups.values()].flat().sort()).to.deep.equal(topicNames())
    const headings = {
      General: 'operating',
      Start: 'local',
      Use: 'volumes',
      Operate: 'security',
      Reference: 'options',
    }
    for (const [heading, topic] of Object.entries(headings)) expect(groups.get(heading), heading).to.include(topic)
    expect([...groups][0]).to.eql([
      'Every operator',
      ['server', 'clients', 'users', 'alerts', 'undo', 'archive', 'recover', 'upgrade'],
    ])
    expect(groups.has('Internals')).to.equal(false)
  })

  it('prints the pages on volumes and security', async () => {
    expect((await run('help volumes')).out).to.equal(readFileSync('docs/VOLUMES.md', 'utf8'))
    expect((await run('help docs/VOLUMES.md#limits')).out).to.match(/^## Limits\n/)
    const page = readFileSync('docs/SECURITY.md', 'utf8')
    expect((await run('help security')).out).to.equal(`${(await run('security --help')).out}\n${page}`)
    expect((await run('help security/what-is-not-protected')).out).to.match(/^## What is not protected\n/)
  })

  it('prints the usage and then the runbook when a name is both', async () => {
    const page = readFileSync('docs/operating/repair.md', 'utf8')
    expect((await run('help repair')).out).to.equal(`${(await run('repair --help')).out}\n${page}`)
    expect((await run('help docs/operating/repair.md')).out).to.equal(page)
    expect((await run('help repair pause')).out).to.equal((await run('repair pause --help')).out)
  })

  it('prints the reference pages', async () => {
    const pages = { options: 'reference/configuration', metrics: 'reference/metrics', operating: 'operating/README' }
    for (const [topic, page] of Object.entries(pages)) {
      expect((await run(`help ${topic}`)).out, topic).to.equal(readFileSync(`docs/${page}.md`, 'utf8'))
    }
  })

  it('prints one section with its subsections, or the whole page for an unknown section', async () => {
    const { out } = await run('help nodes/planned-work')
    expect(out.match(/^#+ .*/gm)).to.deep.equal([
      '## Planned work',
      '### Maintenance',
      '### Drain',
      '### Removal',
      '### Nodes with stripes',
    ])
    expect((await run('help docs/operating/nodes.md#planned-work')).out).to.equal(out)
    expect((await run('help install/the-services')).out).to.include('# on each machine')
    expect((await run('help nodes/none')).out).to.equal((await run('help nodes')).out)
  })

  it('prints one command for a section that the command reference of 0.3.0 had', async () => {
    const commands = {
      'cli/status': 'status',
      'cli/stat-target': 'stat',
      'cli/mb-bucket': 'mb',
      'cli/bucket-policy-bucket-file': 'bucket policy',
      'docs/reference/cli.md#repair-pause': 'repair pause',
    }
    for (const [topic, command] of Object.entries(commands)) {
      expect((await run(`help ${topic}`)).out, topic).to.equal((await run(`${command} --help`)).out)
    }
    expect((await run('help cli/common-options')).out).to.match(/^## Common options\n/)
    expect((await run('help cli/none')).out).to.equal((await run('help cli')).out)
  })

  it('prints the present section for each runbook that the alerts of 0.2.0 name', async () => {
    const headings = {
      corruption: '## Corruption',
      'full-disk': '## Full disks',
      'lose-a-node': '## Node down',
      'lose-meta': '## Meta nodes down',
      placement: '## Placement',
      'replace-a-disk': '# Disks',
      'replace-a-meta-node': '## Replacement',
      'slow-clients': '## Slow clients',
    }
    for (const [page, heading] of Object.entries(headings)) {
      for (const topic of [page, `docs/operating/${page}.md`]) {
        expect((await run(`help ${topic}`)).out.slice(0, heading.length), topic).to.equal(heading)
      }
    }
  })

  it('suggests a topic for a misspelt one, and reads no other file', async () => {
    expect((await run('help monitorng')).err).to.include('did you mean monitoring?')
    for (const path of ['../RULES', 'docs/RULES.md']) expect((await run(`help ${path}`)).code, path).to.equal(2)
  })

  it('names the help command in place of the path of a runbook, but leaves names of objects alone', async () => {
    expect((await run('node ls')).err).to.equal('holdfast: see "holdfast help repair"\n')
    const cluster = await createFakeCluster(3)
    await runOnFake(cluster, ['mb', 'docs'])
    await runOnFake(cluster, ['put', '-', 'docs/docs/operating/repair.md'])
    expect((await runOnFake(cluster, ['ls', 'docs/docs/operating/'])).out).to.include(' docs/operating/repair.md')
  })
})

describe('completion', () => {
  async function complete(line: string): Promise<string> {
    const [kind = '', ...lines] = (await run(`__complete ${line}`)).out.trimEnd().split('\n')
    return kind === 'words' ? lines.map((one) => one.split('\t')[0]).join(' ') : `<${kind}>`
  }

  it('offers commands, options, values, topics and local paths', async () => {
    const expected = {
      sta: 'stat status',
      'repair pa': 'pause',
      'repair set --timeout 1s --pres': '--preset',
      'repair set --preset ': 'gentle balanced fast',
      'put --write=q': 'quorum',
      'storage --scrub ': 'on off',
      'storage --end': '',
      'storage --config ': '<files>',
      'storage inspect ': '<directories>',
      'put -r ': '<files>',
      'put -- -': '<files>',
      'rm ': '',
      'drill kill-m': 'kill-meta-leader',
      'completion ': 'bash zsh fish',
      'help moni': 'monitoring',
      'help repair pa': 'pause',
    }
    for (const [line, words] of Object.entries(expected)) expect(await complete(line), line).to.equal(words)
  })

  it('completes profile names in bash', async () => {
    const home = mkdtempSync(join(tmpdir(), 'holdfast-completion-'))
    try {
      symlinkSync(program, join(home, 'holdfast'))
      await run('profile add prod --meta p1', { HOME: home })
      const words = 'COMP_WORDS=(holdfast ls --timeout = 1s --profile = p); COMP_CWORD=7'
      const script = `${(await run('completion bash')).out}${words}; _holdfast; echo "\${COMPREPLY[@]}"`
      const env = { HOME: home, PATH: [home, dirname(process.execPath), process.env['PATH']].join(':') }
      const { stdout, stderr } = spawnSync('bash', ['--norc', '-c', script], { env, encoding: 'utf8' })
      expect([stdout, stderr]).to.deep.equal(['prod\n', ''])
    } finally {
      rmSync(home, { recursive: true, force: true })
    }
  })
})

describe('warnings of the command line', () => {
  it('go to stderr and leave the JSON document alone', async () => {
    const { code, out, err } = await run('profile ls --json', { holdfast_meta: 'a' })
    expect([code, out]).to.deep.equal([0, '{"profiles":[]}\n'])
    expect(err).to.match(/^holdfast: warning: .*"holdfast_meta".*did you mean HOLDFAST_META\?\n$/)
  })

  it('are JSON log lines of a node', () => {
    // The node is not among its peers, so it ends before it opens anything.
    const args = 'meta --id m1 --listen 127.0.0.1 --data none --peers m2=127.0.0.1 --gc-grace 3600'.split(' ')
    const { stderr } = spawnSync(process.execPath, [program, ...args], { env: { HOLDFAST_X: '1' }, encoding: 'utf8' })
    const [variable, unit, last] = stderr.split('\n')
    expect(JSON.parse(variable ?? '')).to.include({ level: 'warn', event: 'configuration warning' })
    expect(JSON.parse(unit ?? ''))
      .to.have.property('warning')
      .that.includes('read as 3600 ms (3.6 s)')
    expect(last).to.include('is not in the list')
  })

  it('say when --replicas cannot be met', async () => {
    const cluster = await createFakeCluster(5)
    await runOnFake(cluster, ['mb', 'photos'])
    const put = (replicas: string): Promise<Said> =>
      runOnFake(cluster, ['put', '-', 'photos/a', '--replicas', replicas])
    expect(await put('5')).to.include({ code: 0, err: '' })
    const { code, err } = await put('8')
    expect(code).to.equal(0)
    expect(err).to.include('--replicas 8 cannot be met: the cluster has 5 storage nodes')
  })

  it('ask for the unit of a duration, and shorten long input', async () => {
    expect((await run('ls --timeout 30')).err).to.include('add a unit, for example 30s')
    expect((await run('ls --timeout 1h30m')).code).to.equal(5)
    expect((await run(`ls --${'x'.repeat(5000)}`)).err).to.have.length.below(200)
  })
})

describe('tables', () => {
  before(() => run('--version'))

  it('align by display width, and escape control characters', () => {
    const rows = ['日本語', '🎉', 'e\u0301', 'a\nb'].map((name) => [name, '1'])
    expect(table(['NAME', 'N'], rows).split('\n')).to.deep.equal([
      'NAME      N',
      '日本語    1',
      '🎉        1',
      'e\u0301         1',
      'a\\u000ab  1',
    ])
  })
})
