/** What `test:long --since` and a release select. */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { expect } from 'chai'
import { mutants } from '../../tools/mutants/list.ts'
import { readCosts } from '../../tools/suite/costs.ts'
import { allLongParts, longParts, platformParts, searchedFileParts } from '../../tools/suite/long-parts.ts'
import { filesOf, type Inputs, isIn, type Part } from '../../tools/suite/part.ts'
import { findTestFiles } from '../../tools/suite/parts.ts'
import { changedPaths } from '../../tools/suite/record/git.ts'
import type { Pass, Passes } from '../../tools/suite/record/passes.ts'
import { partsForChange } from '../../tools/suite/select/change.ts'
import { releaseParts } from '../../tools/suite/select/release.ts'
import { effectsOf, rows, searchedRows } from '../../tools/suite/since.ts'

const inputs: Inputs = { files: findTestFiles('.'), costs: readCosts(), mochaArgs: [] }
const namesOf = (parts: readonly Part[]): string[] => parts.map(({ name }) => name)
/** A commit here is the list of the paths that have changed since it. */
const since = effectsOf((commit) => (commit === 'unknown' ? undefined : commit.split(' ')))

function passesOf(names: readonly string[], commit: string, more: Partial<Pass> = {}): Passes {
  return new Map(names.map((name) => [name, { name, commit, date: '2020-01-01', seconds: 1, ...more }]))
}

function foldersIn(parent: string): string[] {
  const folders = readdirSync(parent, { withFileTypes: true }).filter((entry) => entry.isDirectory())
  return folders.map(({ name }) => `${parent}/${name}`)
}

describe('the rows of changed folders', () => {
  const places = Object.values(rows).flatMap(({ tests }) => tests)

  it('cover each source folder, and name each folder of long tests', () => {
    expect(Object.keys(rows)).to.include.members(foldersIn('src'))
    const unnamed = foldersIn('test/long').filter((folder) => !places.some((place) => isIn(`test/${place}`, folder)))
    expect(unnamed).to.deep.equal([])
  })

  it('name only folders and tests that exist', () => {
    const names = namesOf([...longParts(inputs), ...platformParts(inputs)])
    const folders = [...Object.keys(rows), ...Object.values(searchedRows).flatMap((row) => row.folders)]
    expect(folders.filter((folder) => !existsSync(folder))).to.deep.equal([])
    expect(places.filter((place) => !names.some((name) => isIn(name, place)))).to.deep.equal([])
  })

  it('cover each file of the search', () => {
    expect(Object.keys(searchedRows)).to.have.members([...new Set(filesOf(searchedFileParts(inputs)))])
  })
})

describe('test:long --since', () => {
  const partsFor = (paths: string, passes: Passes = new Map(), seed = 1): Part[] =>
    partsForChange(inputs, since(paths)!, passes, since, seed)
  const selected = (paths: string, passes?: Passes): string[] =>
    namesOf(partsFor(paths, passes)).map((name) => name.replace(/@\d+$/, ''))

  it('selects the tests and scenarios of the innermost folder, and nothing for other files', () => {
    const alerts = selected('src/server/alerts/new.ts')
    expect(alerts).to.include.members(['long/alerts/failures', 'swarm/alerts']).and.not.include('long/upgrades/roll')
    expect(selected('src/server/new/new.ts')).to.include('long/upgrades/roll').and.not.include('long/alerts/failures')
    expect(selected('CHANGELOG.md')).to.deep.equal([])
  })

  it('selects a changed test of any long stage, and the tests that use a changed helper', () => {
    expect(selected('test/long/disks/rot.test.ts')).to.deep.equal(['long/disks/rot'])
    expect(selected('test/support/address/unit.ts'))
      .to.include('long/address/three-servers')
      .and.not.include('long/disks/rot')
  })

  it('selects a file of the search and a long form only by their own folders', () => {
    expect(selected('src/storage/engine/new.ts')).to.include.members([
      'long/engine/disk-faults',
      'long-form/storage/engine/crash-points.slow',
    ])
    expect(selected('src/storage/rpc/new.ts')).not.to.include('long/engine/disk-faults')
  })

  it('selects the mutants whose source, test or definition changed', () => {
    const name = 'gateway: a transfer outlives its revoked key'
    const has = (path: string): boolean => partsFor(path).some(({ command }) => command.includes(name))
    const paths = [
      'src/gateway/access/key-watch.ts',
      'test/gateway/access/key-watch.test.ts',
      'tools/mutants/access.ts',
    ]
    expect([...paths, 'src/gateway/new.ts', 'tools/mutants/engine.ts'].map(has)).to.deep.equal([
      true,
      true,
      true,
      false,
      false,
    ])
  })

  it('finds every mutant by the file that defines it', () => {
    const lists = readdirSync('tools/mutants', { recursive: true, encoding: 'utf8' }).filter((one) =>
      one.endsWith('.ts'),
    )
    const found = since(lists.map((name) => `tools/mutants/${name}`).join(' '))!.mutants
    expect(mutants.filter((one) => !found.includes(one)).map(({ name }) => name)).to.deep.equal([])
  })

  it('runs changed tests, then new seeds, then the oldest pass, and last what has passed since the change', () => {
    const paths = 'src/gateway/nbd/new.ts src/core/alerts/new.ts test/long/disks/rot.test.ts'
    const passes = new Map([
      ...passesOf(['long/disks/rot', 'long/volumes/nbd-guest'], paths, { date: '2020-03-01' }),
      ...passesOf(['long/volumes/volume-space'], paths, { date: '2020-02-01' }),
      ...passesOf(['long/alerts/failures'], 'README.md'),
    ])
    const names = selected(paths, passes)
    expect(names.slice(0, 2)).to.deep.equal(['long/disks/rot', 'swarm/alerts'])
    expect(names.slice(-3)).to.deep.equal([
      'long/volumes/volume-space',
      'long/volumes/nbd-guest',
      'long/alerts/failures',
    ])
  })

  it('draws seeds that no release runs, and the same ones for the same --seed', () => {
    const fromOf = (seed: number): number => {
      const { command } = partsFor('src/core/alerts/new.ts', new Map(), seed)[0]!
      return Number(command[command.indexOf('--from') + 1])
    }
    expect(fromOf(1)).to.be.above(100_000).and.equal(fromOf(1)).and.not.equal(fromOf(2))
  })

  it('refuses what is not a commit', () => {
    for (const text of ['no-such-commit', '--cached', '']) expect(() => changedPaths(text)).to.throw(/is not a commit/)
  })
})

describe('the long tests of a release', () => {
  const everything = namesOf(allLongParts(inputs))
  const none: Passes = new Map()
  const plan = (own: Passes, earlier: Passes = none, version = '1.2.3'): Part[] =>
    releaseParts(inputs, { version, own, all: new Map([...earlier, ...own]), since })

  it('are all of them without a pass that proves anything', () => {
    expect(namesOf(plan(none))).to.have.members(everything)
    for (const more of [{ isDirty: true }, { skipped: 1 }, { commit: 'unknown' }])
      expect(namesOf(plan(passesOf(everything, 'README.md', more)))).to.have.members(everything)
  })

  it('after a fix are those that it selects, and those that have not passed', () => {
    const passed = everything.filter((name) => name !== 'long/s3/mc')
    expect(namesOf(plan(passesOf(passed, 'README.md')))).to.deep.equal(['long/s3/mc'])
    expect(namesOf(plan(passesOf(passed, 'src/core/alerts/new.ts'))))
      .to.include.members(['long/s3/mc', 'long/alerts/failures', 'swarm/alerts-1-100'])
      .and.not.include('swarm/1-100')
      .and.not.include('long/s3/usage')
    expect(namesOf(plan(passesOf(passed, 'package-lock.json')))).to.include.members(['long/s3/usage', 'swarm/1-100'])
  })

  it('trust an earlier pass only for the files of the search and the mutants', () => {
    const parts = plan(none, passesOf(everything, 'src/server/enrollment/new.ts src/gateway/access/key-watch.ts'))
    const names = namesOf(parts)
    const always = [...namesOf(longParts(inputs)), ...everything.filter((name) => /^(swarm|long-form)\//.test(name))]
    expect(names).to.include.members([...always, 'long/enrollment/clocks', 'long/engine/disk-faults/sample'])
    expect(names).not.to.include('long/engine/disk-faults')
    expect(names.filter((name) => isIn(name, 'long/engine/disk-crash'))).to.have.length(1)
    expect(filesOf(parts)).to.include.members(Object.keys(searchedRows))
    const only = parts.flatMap(({ command }) => command.filter((_, i) => command[i - 1] === '--only'))
    expect(only).to.have.members(mutants.filter(({ file }) => file.endsWith('/key-watch.js')).map(({ name }) => name))
  })

  it('are none once the samples and the changed mutants have passed', () => {
    const earlier = passesOf(everything, 'src/gateway/access/key-watch.ts')
    expect(namesOf(plan(passesOf(namesOf(plan(none, earlier)), 'README.md'), earlier))).to.deep.equal([])
  })

  it('give the short soak an idle host, and its sample too', () => {
    const onIdleHost = (parts: Part[]): string[] => parts.filter((part) => part.needsIdleHost).map(({ name }) => name)
    expect(onIdleHost(allLongParts(inputs))).to.deep.equal(['long/server/soak'])
    expect(onIdleHost(plan(none, passesOf(everything, 'README.md')))).to.deep.equal(['long/server/soak/sample'])
  })

  it('have another sample in the next version, and samples by titles that exist', () => {
    const sampleIn = (version: string): unknown =>
      plan(none, passesOf(everything, 'README.md'), version).find(({ name }) => name === 'long/disks/rot/sample')
        ?.command[1]
    expect([sampleIn('1.2.3'), sampleIn('1.2.4')]).to.deep.equal(['TEST_SHARD=3/4', 'TEST_SHARD=4/4'])
    for (const [file, { sample }] of Object.entries(searchedRows)) {
      const source = readFileSync(`test/${file}.test.ts`, 'utf8')
      if (typeof sample === 'object') for (const title of sample) expect(source.includes(title), title).to.equal(true)
    }
  })
})
