/** When scrub passes are due: by the wall clock, which operators can change, and on request, even across a crash. */

import { expect } from 'chai'
import { content, DiskWorld, put } from '../../../support/disk/world.ts'
import { turns } from '../../../support/turns.ts'

const dayMs = 24 * 60 * 60 * 1000
const scrub = { periodMs: 7 * dayMs, rateMin: 1 << 20, rateMax: 128 << 20, on: true }

async function run(world: DiskWorld, ms: number, stepMs: number): Promise<void> {
  for (let at = 0; at < ms; at += stepMs) {
    world.clock.advance(stepMs)
    await turns(4)
  }
}

describe('a requested scrub pass', () => {
  it('is not forgotten when the process is killed before the first extent is read', async () => {
    const world = new DiskWorld(1)
    const disk = await world.open()
    await put(disk, 1, content(1, 100_000))
    disk.startScrub()
    await turns(4)
    expect(disk.scrub()).to.include({ state: 'running', scannedBytes: 0 })
    // Writes handed to LevelDB survive the process.
    world.crash(() => 0)
    const after = await world.open()
    expect(after.scrub()).to.include({ state: 'running', pass: 1 })
    await after.close()
  })
})

describe('scrub by the wall clock', () => {
  it('begins a pass when it is due, also after the clock was set back by years', async () => {
    const world = new DiskWorld(1, { scrub })
    world.clock.wallOffsetMs = 3650 * dayMs
    const disk = await world.open()
    await put(disk, 1, content(1, 100_000))
    await run(world, 11_000, 100)
    expect(disk.scrub()).to.include({ state: 'resting', pass: 1 })
    world.clock.wallOffsetMs = 0
    await run(world, 7 * dayMs, dayMs / 24)
    expect(disk.scrub().pass).to.be.greaterThan(3)
    await disk.close()
  })
})
