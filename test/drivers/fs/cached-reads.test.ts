/** Which buffered reads run on the main thread. */

import { expect } from 'chai'
import { CachedReads, type CachedReadsSystem, type FileReads } from '../../../src/drivers/fs/cached-reads.ts'

const onMain = 1
const inPool = 2

/** Each read fills its buffer with the place where it ran. */
class FakeSystem implements CachedReadsSystem {
  readonly #reads = new CachedReads(this)
  atMs = 0
  available = 8 * 1024 ** 3
  duringRead: (length: number) => number = (length) => length

  nowMs(): number {
    return this.atMs
  }

  availableBytes(): number {
    return this.available
  }

  readSync(_fd: number, into: Uint8Array): number {
    return this.duringRead(into.fill(onMain).length)
  }

  open(): FileReads {
    return this.#reads.open(3, (into) => Promise.resolve(into.fill(inPool).length))
  }
}

async function placeOf(file: FileReads, offset = 0, length = 4096): Promise<number | undefined> {
  const into = new Uint8Array(length)
  expect(await file.read(into, offset)).to.equal(length)
  return into[0]
}

describe('reads from the page cache', () => {
  let system: FakeSystem
  let file: FileReads

  beforeEach(async () => {
    system = new FakeSystem()
    file = system.open()
    expect(await placeOf(file)).to.equal(inPool)
  })

  it('run on the main thread only for the same range of the same open file', async () => {
    expect(file.isCached(0, 4096)).to.equal(true)
    expect(await placeOf(file)).to.equal(onMain)
    expect(await placeOf(system.open())).to.equal(inPool)
    expect(await placeOf(file, 4096)).to.equal(inPool)
    expect(await placeOf(file, 0, 8192)).to.equal(inPool)
  })

  it('return to the thread pool 5 s after the last read', async () => {
    for (const waitMs of [4000, 4000]) {
      system.atMs += waitMs
      expect(await placeOf(file)).to.equal(onMain)
    }
    system.atMs += 5000
    expect(await placeOf(file)).to.equal(inPool)
  })

  it('use the thread pool while memory is short', async () => {
    system.available = 500 * 1024 ** 2
    expect(await placeOf(file)).to.equal(inPool)
    system.available *= 4
    system.atMs += 1000
    expect(await placeOf(file)).to.equal(onMain)
  })

  it('use the thread pool for a while after a slow read, even those that already wait', async () => {
    system.duringRead = (length) => {
      system.atMs += 50
      return length
    }
    expect(await Promise.all([placeOf(file), placeOf(file)])).to.deep.equal([onMain, inPool])
    system.atMs += 900
    expect(await placeOf(file)).to.equal(inPool)
    system.atMs += 100
    expect(await placeOf(file)).to.equal(onMain)
  })

  it('are repeated in the thread pool if they fail or are short', async () => {
    system.duringRead = (length) => length - 1
    expect(await placeOf(file)).to.equal(inPool)
    system.duringRead = () => {
      throw new Error('EIO')
    }
    expect(await placeOf(file)).to.equal(inPool)
  })

  it('let the event loop run between them', async () => {
    let hasRun = false
    setImmediate(() => {
      hasRun = true
    })
    expect(await placeOf(file)).to.equal(onMain)
    expect(hasRun).to.equal(true)
  })
})
