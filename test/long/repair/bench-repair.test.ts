/** `holdfast bench repair` on the real processes that it starts. */

import { readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect } from 'chai'
import { runCli } from '../../support/processes.ts'

const left = (): string[] => readdirSync(tmpdir()).filter((name) => name.startsWith('holdfast-drill-'))

describe('long: bench repair', () => {
  it('times the repair of a node that it killed, and removes its cluster', async () => {
    const before = left()
    const { code, stdout, stderr } = await runCli(['bench', 'repair', '--fill', '32MiB', '--no-floors', '--json'])
    expect(code, stderr).to.equal(0)
    const { runs } = JSON.parse(stdout) as { runs: Readonly<Record<string, number>>[] }
    const { copies, bytes, detectionMs, planningMs, copyingMs, verifyingMs } = runs[0] ?? {}
    // There are eight chunks, and the fullest node has at least six. A put that met a slow node left a surplus replica
    // elsewhere, which then needs no repair.
    expect(copies).to.be.within(1, 8)
    expect(bytes).to.equal((copies ?? 0) * 4 * 1024 ** 2)
    for (const ms of [detectionMs, planningMs, copyingMs, verifyingMs]) expect(ms).to.be.at.least(0)
    expect(left().filter((name) => !before.includes(name))).to.deep.equal([])
  })
})
