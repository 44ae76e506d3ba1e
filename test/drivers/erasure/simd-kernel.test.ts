/** The erasure kernels against a bit-by-bit multiplication, and the code against an independent library. */

import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { equalBytes } from '../../../src/base/bytes.ts'
import { plainKernel } from '../../../src/core/erasure/field.ts'
import { content, seeded } from '../../support/disk/world.ts'
import { parityOf, range, schemes, simd } from '../../support/erasure/code.ts'

const kernels = { SIMD: simd, plain: plainKernel }

/** Polynomial multiplication and then long division, without the tables of the code under test. */
function product(a: number, b: number): number {
  let result = 0
  for (let bit = 0; bit < 8; bit++) if (b & (1 << bit)) result ^= a << bit
  for (let bit = 14; bit >= 8; bit--) if (result & (1 << bit)) result ^= 0x11d << (bit - 8)
  return result
}

for (const [name, kernel] of Object.entries(kernels)) {
  describe(`the ${name} erasure kernel`, () => {
    it('multiplies every byte by every factor', () => {
      const bytes = Uint8Array.from(range(256))
      for (const factor of range(256)) {
        const target = new Uint8Array(256)
        kernel.addProducts(target, [bytes], [factor])
        expect([...target].join(), `factor ${factor}`).to.equal(bytes.map((byte) => product(byte, factor)).join())
      }
    })

    it('adds sources of any length and alignment, and touches nothing outside the target', () => {
      const random = seeded(31)
      const below = (limit: number): number => Math.floor(random() * limit)
      const lengths = [...range(50), 16_383, 16_384, 16_385, 32_769, 65_536, 65_551, 140_001]
      for (const length of lengths) {
        const start = below(17)
        const memory = content(length, start + length + 32)
        const sourceLengths = [length, length + 1 + below(40), below(length), Math.max(0, length - 1), 0]
        const sources = sourceLengths.map((one, i) => content(length * 8 + i, one + i * 3).subarray(i * 3))
        const factors = sources.map(() => below(256))
        const expected = memory.slice()
        for (const [i, source] of sources.entries()) {
          for (let at = 0; at < Math.min(length, source.length); at++) {
            const term = product(source[at] as number, factors[i] as number)
            expected[start + at] = (expected[start + at] as number) ^ term
          }
        }
        kernel.addProducts(memory.subarray(start, start + length), sources, factors)
        expect(equalBytes(memory, expected), `length ${length}`).to.equal(true)
      }
    })

    it('computes the same parity as klauspost/reedsolomon for every scheme', () => {
      const vectors = readFileSync('test/fixtures/reed-solomon-vectors.txt', 'utf8').match(/^\d.*/gm)
      const lines = schemes.map(({ k, m }) => {
        const data = range(k).map((i) => createHash('sha256').update(String(i)).digest().subarray(0, 19))
        return [`${k}+${m}`, ...parityOf(kernel, data, m).map((one) => Buffer.from(one).toString('hex'))].join(' ')
      })
      expect(lines).to.deep.equal(vectors)
    })
  })
}

describe('the erasure kernel of a process without WebAssembly', () => {
  it('is the fallback', () => {
    const module = new URL('../../../src/drivers/erasure/simd-kernel.js', import.meta.url).href
    const program = `import { createSimdKernel } from ${JSON.stringify(module)}
      createSimdKernel({ addProducts: () => console.log('fallback') }).addProducts(new Uint8Array(1), [], [])`
    const args = ['--jitless', '--input-type=module', '--eval', program]
    expect(execFileSync(process.execPath, args, { encoding: 'utf8', stdio: 'pipe' })).to.equal('fallback\n')
  })
})
