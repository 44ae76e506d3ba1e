/** The list of an export, as `sync` reads it (docs/RULES.md, export rule 11). */

import { writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { currentLines, examineList, type ListFacts } from '../../../src/cli/data/from-export/list.ts'
import { unfinishedAfter } from '../../../src/main/export/target/earlier-runs.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const { signal } = new AbortController()

function fileLine(key: string, modifiedMs: number, more: object = {}): object {
  const content = `${modifiedMs}`
  return { bucket: 'b', key, outcome: 'exported', file: `b/${key}-${content}`, size: 1, modifiedMs, content, ...more }
}

const failure = (key: string, modifiedMs: number): object => ({
  bucket: 'b',
  key,
  outcome: 'failed',
  modifiedMs,
  reason: 'lost',
})

describe('the list of an export', () => {
  const path = temporaryDirectory()

  async function read(
    lines: readonly (object | string)[],
    runBytes?: number,
  ): Promise<ListFacts & { found: string[] }> {
    writeFileSync(
      path('_objects.jsonl'),
      lines.map((one) => (typeof one === 'string' ? one : JSON.stringify(one))).join('\n'),
    )
    const facts = await examineList(path(), signal)
    const found: string[] = []
    for await (const line of currentLines(path(), facts, signal, runBytes))
      found.push(line.outcome === 'failed' ? `failed ${line.key}` : line.file)
    return { ...facts, found }
  }

  it('gives the latest file of each key, in any order of the lines', async () => {
    const keys = Array.from({ length: 300 }, (_, at) => `k${String((at * 7) % 300).padStart(3, '0')}`)
    const lines = [
      failure('cured', 1),
      failure('lost', 2),
      fileLine('deleted', 1),
      fileLine('moved', 1),
      ...keys.map((key) => fileLine(key, 2)),
      // Release 0.6 does not mark these as outdated.
      ...keys.map((key) => fileLine(key, 1)),
      fileLine('deleted', 1, { outdated: true, file: '_renamed/deleted' }),
      fileLine('moved', 1, { file: '_renamed/moved' }),
      fileLine('cured', 1),
      fileLine('lost', 1),
    ]
    const found = [
      'b/cured-1',
      ...keys.toSorted().map((key) => `b/${key}-2`),
      'failed lost',
      'b/lost-1',
      '_renamed/moved',
    ]
    for (const runBytes of [undefined, 5000, 1])
      expect(await read(lines, runBytes)).to.eql({ isSorted: false, damagedLines: 0, found })
  })

  it('knows the order of a finished export, and counts damaged lines and paths that lead outside', async () => {
    const lines = [
      failure('z', 1),
      fileLine('a\u2028', 1),
      fileLine('b', 1, { file: '../outside' }),
      fileLine('c', 1, { tags: { a: 1 } }),
      fileLine('\uffff', 1),
      fileLine('\u{10000}', 1),
      '{"bucket":"b","ke',
    ]
    const found = ['failed z', 'b/a\u2028-1', 'b/\uffff-1', 'b/\u{10000}-1']
    expect(await read(lines)).to.eql({ isSorted: true, damagedLines: 3, found })
  })

  it('stays unfinished until a run has finished all that an earlier one began', () => {
    const after = (unfinished: string[], wanted: string[], isFinished = true): string[] =>
      unfinishedAfter({ clusterId: 'c', at: null, unfinished }, wanted, isFinished)
    expect(after([], [], false)).to.eql([''])
    expect(after([''], ['photos'])).to.eql([''])
    expect(after(['photos/2026', 'photos2/'], ['photos'])).to.eql(['photos2/'])
    expect(after(['', 'photos/'], [])).to.eql([])
  })
})
