/** The directory that an export writes into (docs/RULES.md, export rules 1, 3, 4, 5 and 7). */

import {
  existsSync,
  linkSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import type { Failure } from '../../../src/export/run/run.ts'
import { expect } from 'chai'
import * as fc from 'fast-check'
import type { Piece } from '../../../src/export/objects/volumes.ts'
import type { ExportFile } from '../../../src/export/run/target.ts'
import { checkHoldsNoSource, outsideOf } from '../../../src/main/export/places.ts'
import { DirectoryTarget } from '../../../src/main/export/target/directory.ts'
import { checkContinues, readMarker } from '../../../src/main/export/target/layout.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { simScratch } from '../../../src/sim/export/disks.ts'
import { expectFiles, filesOf, listOf, stateOf } from '../../support/export.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const marker = { clusterId: 'c', at: null }

/** Its content is its text. Every key gets a path, so that the target's own checks are tested. */
function fileOf(key: string, content = key, modifiedMs = 1e12): ExportFile {
  const size = Buffer.byteLength(content)
  return { kind: 'object', bucket: 'b', key, path: `b/${key}`, size, modifiedMs, content, facts: () => ({}) }
}

async function* piecesOf({ content }: ExportFile): AsyncGenerator<Piece> {
  yield { offset: 0, bytes: Buffer.from(content) }
}

async function* none(): AsyncGenerator<never> {}

const codeOf = (work: Promise<unknown>): Promise<unknown> => work.then(String, (error: StoreError) => error.code)

describe('export: the target', () => {
  const path = temporaryDirectory()
  const open = async (root = path('out')): Promise<DirectoryTarget> =>
    DirectoryTarget.open(root, marker, ['b'], await simScratch().open('scratch'))
  const textOf = (file: string): string => readFileSync(path('out', file), 'utf8')

  /** Resolves to the keys that were not skipped. */
  async function run(files: readonly ExportFile[], root?: string): Promise<string[]> {
    const target = await open(root)
    const written: string[] = []
    for (const file of files) {
      if (await target.has(file)) continue
      await target.write(file, piecesOf(file))
      written.push(file.key)
    }
    await target.finish(none())
    await target.close()
    return written
  }

  it('returns every key and writes nothing outside, whatever the keys and the links in it', async () => {
    const segment = fc.constantFrom(
      '..',
      '..',
      '.',
      '',
      'a',
      'A',
      'dir-link',
      'file-link',
      'dangling',
      'outside',
      '_objects.jsonl',
      'x\ny',
      'l'.repeat(256),
    )
    const key = fc.array(segment, { minLength: 1, maxLength: 4 }).map((segments) => segments.join('/'))
    mkdirSync(path('in/outside'), { recursive: true })
    writeFileSync(path('in/outside/a'), 'untouched')
    const [root, before] = [path('in/out'), stateOf(path('in/outside'))]
    await fc.assert(
      fc.property(fc.uniqueArray(key, { maxLength: 12 }), async (keys) => {
        rmSync(root, { recursive: true, force: true })
        mkdirSync(`${root}/b`, { recursive: true })
        const links = { 'dir-link': 'outside', 'file-link': 'outside/a', dangling: 'outside/new' }
        for (const [name, to] of Object.entries(links)) symlinkSync(path('in', to), `${root}/b/${name}`)
        const files = keys.map((one) => fileOf(one))
        await run(files, root)
        expect(await run(files, root)).to.eql([])
        expectFiles(filesOf(root), new Map(keys.map((one) => [`b/${one}`, Buffer.from(one)])))
        expect([readdirSync(path('in')), stateOf(path('in/outside'))]).to.eql([['out', 'outside'], before])
      }),
      {
        numRuns: 8,
        examples: [[['dir-link/a', 'dir-link/x', 'file-link', 'dangling', '../../outside/x', '../../x', 'a', 'a/a']]],
      },
    )
  })

  it('names no file whose read has failed, and keeps the others', async () => {
    const target = await open()
    for (const size of [10, 1e6]) {
      const failing = async function* (): AsyncGenerator<Piece> {
        yield { offset: 0, bytes: Buffer.from('half') }
        throw new StoreError('DATA_LOST', 'a chunk is lost')
      }
      for (const kind of ['object', 'volume'] as const) {
        expect(await codeOf(target.write({ ...fileOf('bad'), kind, size }, failing()))).to.equal('DATA_LOST')
      }
    }
    await target.write(fileOf('good'), piecesOf(fileOf('good')))
    await target.close()
    expect([readdirSync(path('out/b')), existsSync(path('out/_partial'))]).to.eql([['good'], false])
  })

  it('writes a file again that was removed or changed, and keeps the changed one', async () => {
    const files = ['edited', 'kept', 'removed'].map((key) => fileOf(key))
    await run(files)
    rmSync(path('out/b/removed'))
    writeFileSync(path('out/b/edited'), 'EDITED')
    expect(await run(files)).to.eql(['edited', 'removed'])
    expect(listOf(path('out')).map(({ outcome, file }) => [outcome, textOf(file)])).to.eql([
      ['renamed', 'edited'],
      ['exported', 'kept'],
      ['exported', 'removed'],
    ])
    expect(textOf('b/edited')).to.equal('EDITED')
  })

  it('recognizes its own files after a crash has torn the list', async () => {
    const files = ['a', 'b', '../c'].map((key) => fileOf(key))
    await run(files)
    const whole = textOf('_objects.jsonl')
    writeFileSync(path('out/_objects.jsonl'), whole.slice(0, 30))
    expect(await run(files)).to.have.length(3)
    expect([textOf('_objects.jsonl'), readdirSync(path('out/_renamed')).length]).to.eql([whole, 1])
  })

  it('gives the name to the later of two versions, in either order, and keeps both', async () => {
    const versions = [fileOf('key', 'old', 1e12), fileOf('key', 'new', 2e12)]
    for (const order of [versions, versions.toReversed()]) {
      rmSync(path('out'), { recursive: true, force: true })
      for (const version of order) await run([version])
      const found = listOf(path('out')).map(({ outcome, file }) => `${outcome} ${textOf(file)}`)
      expect([textOf('b/key'), found.sort()]).to.eql(['new', ['exported new', 'renamed old']])
    }
  })

  it('keeps the failure of an earlier run until that version, or a later one, has a file', async () => {
    const target = await open()
    const { bucket, key, size, modifiedMs } = fileOf('key', 'new', 2e12)
    async function* failures(): AsyncGenerator<Failure> {
      yield { bucket, key, size, modifiedMs, reason: 'it is damaged', absentDisks: [] }
    }
    await target.finish(failures())
    await target.close()
    const outcomes = (): string[] => listOf(path('out')).map(({ outcome }) => outcome)
    await run([fileOf('key', 'old', 1e12)])
    expect(outcomes()).to.eql(['failed', 'exported'])
    await run([fileOf('key', 'new', 2e12)])
    expect(outcomes()).not.to.include('failed')
  })

  it('sets aside what the newest metadata has deleted or replaced, and only among the wanted keys', async () => {
    async function runNewest(files: readonly ExportFile[]): Promise<void> {
      const target = await open()
      const current = async function* (): AsyncGenerator<readonly ExportFile[]> {
        yield files
      }
      await target.setAsideOutdated(current(), ({ key }) => key !== 'unwanted')
      for (const file of files) if (!(await target.has(file))) await target.write(file, piecesOf(file))
      await target.finish(none())
      await target.close()
      const wanted = [...files, fileOf('unwanted')]
      expectFiles(filesOf(path('out')), new Map(wanted.map(({ key, content }) => [`b/${key}`, Buffer.from(content)])))
      for (const { key, content } of wanted) expect(textOf(`b/${key}`)).to.equal(content)
    }
    const first = fileOf('key', 'first', 1e12)
    await run([first, fileOf('gone'), fileOf('a/b'), fileOf('unwanted')])
    await runNewest([fileOf('key', 'second', 2e12), fileOf('a')])
    expect(readdirSync(path('out/b'))).to.have.members(['a', 'key', 'unwanted'])
    expect(listOf(path('out')).flatMap(({ outdated, file }) => (outdated ? textOf(file) : []))).to.have.members([
      'a/b',
      'first',
      'gone',
    ])
    // A revert brings an older version back.
    await runNewest([first, fileOf('a/b')])
    await runNewest([{ ...first, facts: () => ({ tags: { kind: 'new' } }) }])
    expect(listOf(path('out')).find(({ file }) => file === 'b/key')?.tags).to.eql({ kind: 'new' })
  })

  it('moves no file from outside, whatever the list says', async () => {
    await run([fileOf('key')])
    writeFileSync(path('outside'), 'key')
    symlinkSync(path(), path('out/b/link'))
    const facts = { ...listOf(path('out'))[0], fileModifiedMs: statSync(path('outside')).mtimeMs }
    const lines = ['../outside', 'b/link/outside'].map((file) => JSON.stringify({ ...facts, key: file, file }))
    writeFileSync(path('out/_objects.jsonl'), `${lines.join('\n')}\n`)
    const target = await open()
    await target.setAsideOutdated(none(), () => true)
    await target.close()
    expect([target.outdated, existsSync(path('outside'))]).to.eql([0, true])
  })

  it('closes an existing empty directory to other users', async () => {
    mkdirSync(path('out'), { mode: 0o755 })
    await run([fileOf('key')])
    expect(statSync(path('out')).mode & 0o777).to.equal(0o700)
  })

  it('refuses other files, another export, and a link in place of one of its own files', async () => {
    mkdirSync(path('out/lost+found'), { recursive: true })
    expect(await readMarker(path('out'))).to.equal(undefined)
    expect(await codeOf(readMarker(path()))).to.equal('CONDITION_FAILED')
    await run([])
    const found = await readMarker(path('out'))
    checkContinues('out', found, marker)
    expect(() => checkContinues('out', found, { ...marker, clusterId: 'd' })).to.throw('another cluster')
    expect(() => checkContinues('out', found, { ...marker, at: '2h' })).to.throw('the newest state')
    for (const name of ['_partial', '_renamed', '_objects.jsonl']) {
      rmSync(path('out', name), { force: true })
      symlinkSync(path(), path('out', name))
      expect(await codeOf(readMarker(path('out'))), name).to.equal('CONDITION_FAILED')
      rmSync(path('out', name))
    }
    writeFileSync(path('other'), '')
    linkSync(path('other'), path('out/_objects.jsonl'))
    expect(await codeOf(readMarker(path('out')))).to.equal('CONDITION_FAILED')
  })

  it('lies outside every source, and holds none', async () => {
    mkdirSync(path('disk/inner'), { recursive: true })
    symlinkSync(path('disk/inner'), path('link'))
    const disks = [path('disk')]
    for (const inside of [path('disk'), path('link/new/out'), `${path('link')}/../out`, `${path('new')}/../link/out`]) {
      expect(await codeOf(outsideOf(disks, '--into', inside)), inside).to.equal('USAGE')
    }
    expect(await outsideOf(disks, '--into', path('disk-2'))).to.match(/disk-2$/)
    expect(await codeOf(checkHoldsNoSource(path(), disks))).to.equal('USAGE')
  })
})
