/** Every command and flag that a message, a page or a deployment file names is one that the CLI accepts. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { commandTree } from '../../tools/reference.ts'
import { readSources, type SourceFile } from '../../tools/tidy/source.ts'
import { type Mention, mentionsOf } from '../support/hints/mentions.ts'
import { Parser } from '../support/hints/parser.ts'
import { separateOnly } from '../support/hints/server-advice.ts'

/** Flags of other programs, by the start of the paths that name them without their program. */
const foreignFlags: Readonly<Record<string, string>> = {
  'src/cli/access/client-files.ts': '--env-file',
  'src/drills/schedule.ts': '--now',
  'src/main/drill/fault-injectors.ts': '--quiet --file --detach',
  'src/main/server/systemd/':
    '--now --property --value --output --lines --since --gid --user-group --system --home-dir --shell',
  'src/main/nbd/devices/': '--now --property --value --reload --reinstall',
  'src/main/report/host.ts': '--unit --lines --output --no-pager --quiet',
  'src/drivers/archive/directory/child.ts': '--v8-pool-size',
  'src/main/node/node-settings.ts': '--max-semi-space-size --initial-old-space-size --no-memory-reducer',
  'src/main/launch/v8-flags.ts':
    '--allocation-site-pretenuring --no-allocation-site-pretenuring --invocation-count-for-maglev --minimum-invocations-after-ic-update --max-valid-polymorphic-map-count --max-semi-space-size --initial-old-space-size --memory-reducer --no-parallel-scavenge --no-concurrent-sparkplug --no-maglev-destroy-on-background',
  'docs/TESTING.md':
    '--level --volumes --erasure --space --sites --partitions --growth --members --migration --recovery --alerts --archive --record --minutes --small --stripes --directory --claims --pair --grep --list',
  'docs/design/server.md': '--max-semi-space-size',
  'docs/operating/clients.md': '--host-bucket --retention-mode',
  'docs/operating/install.md': '--import --require --enable-source-maps --volumes',
  'docs/operating/kubernetes.md': '--set --wait',
  'docs/operating/package.md': '--arch --compression --maintainer',
  'docs/operating/s3.md': '--endpoint-url',
  'docs/operating/users.md': '--retention-mode',
}

/** The flags in these belong to the simulator, V8, fallocate or the benchmarks. Key derivations have labels such as "holdfast job secrets". */
const notAboutTheCli = [
  'src/sim/',
  'src/drivers/system/',
  'src/drivers/fs/',
  'src/core/archive/names.ts',
  'docs/PERFORMANCE.md',
  'docs/formats/',
]

/** Source that only one command runs. A flag that its messages name alone must be a flag of that command. */
const commandOfFolder: Readonly<Record<string, string | undefined>> = {
  'src/main/gateway/': 's3',
  'src/gateway/s3/': 's3',
  // Both `volume attach` and `volume detach` run it.
  'src/main/nbd/devices/': undefined,
  'src/main/nbd/': 'nbd',
  'src/gateway/nbd/': 'nbd',
  'src/main/replicator/': 'replicator',
  'src/console/': 'console',
}

/** The replies of the state machine must stay as they were released, so its messages may leave out arguments. */
const frozenMessages = 'src/core/meta/'

function filesIn(folder: string): string[] {
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true })
  return entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name))
}

function isForeign({ place, words: [flag = ''], kind }: Mention): boolean {
  const lists = Object.entries(foreignFlags).filter(([start]) => place.startsWith(start))
  return kind === 'flag' && lists.some(([, flags]) => flags.split(' ').includes(flag))
}

describe('commands in messages, pages and deployment files', () => {
  let parser: Parser

  before(async () => {
    parser = new Parser(await commandTree())
  })

  const mentionsIn = (files: readonly SourceFile[]): Mention[] =>
    files
      .filter(({ path }) => !notAboutTheCli.some((start) => path.startsWith(start)))
      .flatMap((file) => mentionsOf(file, parser.isCommand))
  const read = (paths: readonly string[]): SourceFile[] =>
    paths.map((path) => ({ path, text: readFileSync(path, 'utf8') }))

  function problemsOf(mentions: readonly Mention[]): string[] {
    const problems = mentions.flatMap((mention) => {
      const [, only] = Object.entries(commandOfFolder).find(([start]) => mention.place.startsWith(start)) ?? []
      const isFrozen = mention.kind !== 'flag' && mention.place.startsWith(frozenMessages)
      const problem = isForeign(mention)
        ? undefined
        : parser.problemOf(isFrozen ? { ...mention, kind: 'name' } : mention, only)
      return problem === undefined ? [] : [`${mention.place}: ${mention.words.join(' ')}: ${problem}`]
    })
    return [...new Set(problems)]
  }

  function expectAccepted(files: readonly SourceFile[], commandsMin: number): void {
    const mentions = mentionsIn(files)
    expect(problemsOf(mentions).join('\n')).to.equal('')
    expect(mentions.filter(({ kind }) => kind !== 'flag').length).to.be.greaterThan(commandsMin)
  }

  it('finds each kind of mistake, in each way of writing a command', () => {
    const hole = (code: string): string => `\${${code}}`
    for (const [path, text, problem] of [
      ['a.ts', `f('make one with "holdfast cert issue --role gateway"')`, "unknown option '--role'"],
      ['a.ts', `f('see "holdfast meta ' + 'all"')`, "unknown command 'all'"],
      ['a.ts', `f(\`run "${hole('typedCommand()')} upgrade ${hole('x')} --now"\`)`, "unknown option '--now'"],
      ['a.ts', `f(\`${hole(`x ? 'or "fsck --quick"' : ''`)}\`)`, "unknown option '--quick'"],
      ['a.ts', `f('Next: holdfast help certificates/none')`, 'no such help topic'],
      ['a.ts', `examples('holdfast cert issue meta')`, "missing required argument 'node'"],
      ['a.ts', `quoted(['holdfast', 's3', '--tls-ca', ca])`, "unknown option '--tls-ca'"],
      ['a.ts', `f('give --no-such-flag')`, 'no command has this flag'],
      ['src/main/nbd/a.ts', `f('give --workers')`, 'nbd does not have this flag'],
      ['a.tsx', '<p><code>holdfast volume make {name}</code></p>', "unknown command 'make'"],
      ['a.md', '```sh\nsudo holdfast meta add \\\n  --json # comment\n```', 'missing required argument'],
      ['a.ts', `f('no archive: add one with "holdfast archive add"')`, "required option '--to"],
      ['a.ts', `f(\`see "holdfast grant ${hole('user')} read"\`)`, 'missing required argument'],
      ['a.ts', `f('check with "holdfast ls photos --at"')`, 'argument missing'],
      ['a.md', '`holdfast grant app read` allows it.', 'missing required argument'],
      ['a.md', 'Run `holdfast machine remove`.', 'missing required argument'],
      ['a.md', '```sh\nholdfast export --disk /a\n```', 'needs --into or --check'],
      ['a.md', '```sh\nholdfast migrate start --from https://a/b\n```', 'needs an argument or --all'],
      ['a.md', '```yaml\ncommand: holdfast server --now\n```', "unknown option '--now'"],
      ['a.md', 'Run `holdfast status now`.', 'too many arguments'],
      ['a.md', 'Then `security set off`.', "value 'off' is invalid"],
      ['a.service', 'ExecStart=/usr/bin/env holdfast s3 --port 1 $FLAGS', "unknown option '--port'"],
      ['a.yml', `description: '"holdfast state" names the nodes.'`, "unknown command 'state'"],
    ] as const) {
      expect(problemsOf(mentionsIn([{ path, text }])).join(), text).to.include(problem)
    }
  })

  it('lets a sentence refer to a command by its bare name', () => {
    const files = [
      { path: 'a.ts', text: `f('a file of "holdfast backup"')` },
      { path: 'a.md', text: '`holdfast export` needs no cluster, and `export --at` reads the past.' },
    ]
    expectAccepted(files, 2)
  })

  it('the strings of src name only what the parser accepts', async () => {
    expectAccepted([...(await readSources('.', 'src')), ...read(['src/web/index.html'])], 300)
  })

  it('the messages that a user of holdfast server can meet advise nothing that it rejects', async () => {
    const rejected = (file: SourceFile): string[] =>
      mentionsIn([file]).flatMap((one) =>
        !isForeign(one) && separateOnly(parser, file, one) ? `${one.place}: ${one.words.join(' ')}` : [],
      )
    expect(rejected({ path: 'src/core/meta/machines/a.ts', text: `f('give another --name')` })).to.have.length(1)
    expect(rejected({ path: 'src/meta/a.ts', text: `f('check --peers, or "holdfast meta add" it')` })).to.have.length(2)
    expect((await readSources('.', 'src')).flatMap(rejected).join('\n')).to.equal('')
  })

  it('the pages name only what the parser accepts', () => {
    const pages = [...readdirSync('.').filter((name) => /^(README|CONTRIBUTING)/.test(name)), ...filesIn('docs')]
    expectAccepted(read(pages.filter((path) => path.endsWith('.md'))), 500)
  })

  it('the deployment files name only what the parser accepts', () => {
    expectAccepted(read(['docker-compose.yml', ...filesIn('deploy')]), 40)
  })
})
