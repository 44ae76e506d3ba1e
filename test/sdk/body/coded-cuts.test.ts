/** The stripes that the cutter plans for a writer that encodes, for any size and with little memory. */

import { expect } from 'chai'
import { stripeCuts } from '../../../src/core/object/stripe-cuts.ts'
import { limits } from '../../../src/model/limits.ts'
import { GatherBudget } from '../../../src/sdk/body/gather-budget.ts'
import { ParityMemory } from '../../../src/sdk/body/parity-memory.ts'
import { type CutOptions, type CutPiece, StripeCutter } from '../../../src/sdk/body/stripe-cutter.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'

const MiB = 2 ** 20
const full = new Uint8Array(limits.chunkBytesDefault)
const schemes = [
  { k: 2, m: 2 },
  { k: 3, m: 2 },
  { k: 4, m: 2 },
  { k: 6, m: 3 },
  { k: 8, m: 3 },
]

interface Planned {
  readonly memberBytes: number
  readonly lengths: number[]
}

/** Groups the pieces as an upload does. */
function stripesOf(pieces: readonly CutPiece[]): Planned[] {
  const stripes: Planned[] = []
  let left = 0
  for (const { bytes, starts } of pieces) {
    if (starts !== undefined) stripes.push({ memberBytes: starts.memberBytes, lengths: [] })
    left = starts?.members ?? left
    const stripe = stripes.at(-1)
    if (stripe !== undefined && left-- > 0 && bytes.length <= stripe.memberBytes) stripe.lengths.push(bytes.length)
    else left = 0
  }
  return stripes
}

function cut(size: number, options: Pick<CutOptions, 'policy' | 'size' | 'gathering' | 'parity'>): CutPiece[] {
  const holdable = { left: 16 }
  const cutter = new StripeCutter({ part: 1, extra: { left: 448, mayStage: true }, holdable, ...options })
  const pieces: CutPiece[] = []
  let buffers = 0
  for (let at = 0; at < size; at += full.length) {
    buffers++
    pieces.push(...cutter.add({ bytes: full.subarray(0, size - at), recycle: () => void buffers-- }))
  }
  pieces.push(...cutter.flush())
  for (const piece of pieces) piece.recycle()
  expect([buffers, holdable.left], 'what is not returned').to.eql([0, 16])
  return pieces
}

describe('cutting a put that its writer encodes', () => {
  const memories = {
    ample: () => ({ gathering: new GatherBudget(2 ** 30), parity: new ParityMemory(64 * MiB) }),
    'little to gather': () => ({ gathering: new GatherBudget(32 * MiB), parity: new ParityMemory(64 * MiB) }),
    'no memory for parity': () => ({ gathering: new GatherBudget(2 ** 30), parity: new ParityMemory(0) }),
  }

  for (const [what, memoryOf] of Object.entries(memories)) {
    for (const isKnown of [true, false]) {
      it(`puts every full chunk into stripes of full width (${what}, ${isKnown ? 'known' : 'unknown'} size)`, () => {
        const random = new Seeded(102)
        for (let round = 0; round < 400; round++) {
          const scheme = random.pick(schemes)
          const { k, m } = scheme
          const size = Math.round(MiB * 250 ** random.unit())
          const pieces = cut(size, { policy: () => scheme, size: isKnown ? size : undefined, ...memoryOf() })
          const lengths = pieces.map(({ bytes }) => bytes.length)
          const about = `${size} bytes at ${k}+${m}`
          const sum = (some: readonly number[]): number => some.reduce((total, one) => total + one, 0)
          expect(sum(lengths), about).to.equal(size)
          expect(
            lengths.slice(0, -1).filter((length) => length % limits.blockBytes !== 0),
            about,
          ).to.eql([])
          const whole = stripesOf(pieces).filter((stripe) => stripe.lengths.length === k)
          // A tail stays whole if it has fewer than k blocks, or is a small share of the object.
          expect(size - sum(whole.flatMap((stripe) => stripe.lengths)), about).to.be.below(
            Math.max(k * limits.blockBytes, size / stripeCuts.objectChunksMax),
          )
          const parityBytes = m * sum(whole.map(({ memberBytes }) => memberBytes))
          expect(parityBytes, about).to.be.at.most((m / k) * size + m * 4 * limits.blockBytes * whole.length)
          if (what !== 'no memory for parity') continue
          const waiting = pieces.filter(({ starts }) => starts?.isInHand === false)
          expect(waiting, `${about}: stripes that wait for their body`).to.have.length(0)
        }
      })
    }
  }
})
