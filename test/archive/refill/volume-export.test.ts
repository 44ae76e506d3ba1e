/** `volume export` in a cluster that was restored from an archive with a damaged chunk. */

import { createHash } from 'node:crypto'
import { expect } from 'chai'
import type { Surroundings } from '../../../src/cli/context.ts'
import { ExportLosses } from '../../../src/cli/volumes/export-losses.ts'
import { imagePieces } from '../../../src/cli/volumes/image-pieces.ts'
import { failureOf, type Rig, simulated } from './rig.ts'

const MiB = 2 ** 20
const size = 10 * MiB
const written = createHash('shake128', { outputLength: 9 * MiB })
  .update('volume')
  .digest()
const flushed = Buffer.from('a later flush')
const whole = Buffer.concat([written, flushed], size)

/** The command waits in real time, so this calls its parts. */
async function exported(rig: Rig, skipsDamage: boolean) {
  const losses = skipsDamage
    ? new ExportLosses({ stderr: { write: () => true } } as unknown as Surroundings)
    : undefined
  const volume = await rig.store.volumes.open('vm@now', {
    mode: 'read-only',
    keep: true,
    onLostFlush: losses?.addFlush,
  })
  const pieces: Uint8Array[] = []
  try {
    for await (const piece of imagePieces(volume, {}, losses?.addGap))
      pieces.push(piece instanceof Uint8Array ? piece : new Uint8Array(piece.holeBytes))
  } finally {
    await volume.close()
  }
  losses?.end()
  return { gaps: [], ...losses?.fields, image: Buffer.concat(pieces) }
}

describe('archive: the export of a volume with a lost chunk', function () {
  this.timeout(120_000)
  let from: Rig
  before(async () => {
    from = await simulated({ nodes: 1, diskSizes: { extentBytes: 16 * MiB, arenaBytes: 16 * MiB } }, async (rig) => {
      const { volumes } = rig.store
      await volumes.create('vm', { size, replicas: 1, fill: (volume) => volume.write(0, written) })
      const volume = await volumes.open('vm', { mode: 'write-through' })
      await volume.write(written.length, flushed)
      await volumes.snapshot('vm', 'now')
      await rig.fill([])
    })
  })

  const without = (content: Buffer, check: (rig: Rig) => Promise<void>) =>
    simulated({ nodes: 1, from }, async (rig) => {
      for (const [id, bytes] of rig.archived) if (Buffer.from(bytes).includes(content)) rig.archived.delete(id)
      await rig.refill()
      expect(await failureOf(exported(rig, false))).to.match(/^DATA_LOST/)
      await check(rig)
    })

  for (const [what, offset, lengthMax] of [
    ['data', 5 * MiB, 4.125 * MiB],
    ['the index', 0, size],
  ] as const) {
    it(`has zeros in the listed gaps and all other bytes, if the chunk held ${what}`, () =>
      without(written.subarray(offset, offset + 32), async (rig) => {
        const { gaps, image } = await exported(rig, true)
        const expected = Buffer.from(whole)
        for (const gap of gaps) expected.fill(0, gap.offset, gap.offset + gap.length)
        expect([gaps.length, image.equals(expected)]).to.eql([1, true])
        expect(gaps[0]!.length).to.be.at.most(lengthMax)
      }))
  }

  it('names a lost flush, and has the older content', () =>
    without(flushed, async (rig) => {
      const { lostFlushes, image } = await exported(rig, true)
      expect([lostFlushes, image.equals(Buffer.concat([written], size))]).to.eql([1, true])
    }))
})
