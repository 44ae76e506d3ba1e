/**
 * Compares our linearizability checker with brute force and with Porcupine, an independent checker in Go that also
 * handles longer histories. Without Go or the module, a notice is printed.
 */

import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import { bruteForce } from '../../../src/sim/check/brute-force.ts'
import type { Operation } from '../../../src/sim/check/register.ts'
import { checkRegister } from '../../../src/sim/check/wgl.ts'
import { legalHistory, mutate } from '../../support/history/histories.ts'
import { runCommand } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const directory = await mkdtemp(join(tmpdir(), 'holdfast-porcupine-'))
const program = join(directory, 'porcupine')
const source = resolve('test/foreign/porcupine')
const built = await runCommand('go', ['build', '-C', source, '-o', program, '.'], 120_000)

/** Removes versions from a history, because only our checker models them. */
function plain(history: readonly Operation[]): Operation[] {
  return history.flatMap((operation) => {
    const { op, result } = operation
    if ('onVersion' in op && op.onVersion !== undefined) return []
    return [{ ...operation, result: result === undefined ? undefined : { ...result, version: undefined } }]
  })
}

/** As porcupine/main.go reads it. */
function lineOf(history: readonly Operation[]): string {
  const operations = history.map(({ op, call, return: end = null, result }) => {
    return { ...op, call, return: end, ok: result?.ok ?? false, saw: result?.value }
  })
  return JSON.stringify(operations)
}

/** `count` histories of `length` operations (undefined: a few), half of them changed. */
function drawn(seed: number, count: number, length?: number): Operation[][] {
  const prng = new Prng(seed)
  return Array.from({ length: count }, (_, i) => {
    const legal = legalHistory(prng, length)
    return plain(i % 2 === 0 ? legal : mutate(prng, legal))
  })
}

describe('long: the linearizability checker compared with others', () => {
  after(() => rm(directory, { recursive: true, force: true }))

  it('agrees with brute force on 100,000 small histories', () => {
    const prng = new Prng(7)
    for (let round = 0; round < 100_000; round++) {
      const legal = legalHistory(prng)
      const history = round % 2 === 0 ? legal : mutate(prng, legal)
      const found = checkRegister(history).outcome === 'linearizable'
      if (found !== bruteForce(history)) expect.fail(`round ${round}: ${JSON.stringify(history)}`)
    }
  })

  requires({ 'Go with Porcupine': built.code === 0 }).it(
    'agrees with Porcupine on small histories and on longer ones',
    async () => {
      const histories = [...drawn(11, 50_000), ...drawn(12, 1000, 25)]
      const path = join(directory, 'histories')
      await writeFile(path, histories.map(lineOf).join('\n'))
      const { code, output } = await runCommand(program, [path])
      expect(code, output.slice(0, 500)).to.equal(0)
      const verdicts = output.trim().split('\n')
      expect(verdicts).to.have.length(histories.length)
      const counts = { true: 0, false: 0 }
      for (const [i, history] of histories.entries()) {
        const verdict = verdicts[i] as 'true' | 'false'
        const ours = checkRegister(history).outcome === 'linearizable'
        if (String(ours) !== verdict) expect.fail(`Porcupine says ${verdict}: ${lineOf(history)}`)
        counts[verdict]++
      }
      expect(counts.true).to.be.greaterThan(25_000)
      expect(counts.false).to.be.greaterThan(5000)
    },
  )
})
