/** The write buffers for incoming chunks. A waiter is never overtaken. */

import { expect } from 'chai'
import { Arena } from '../../../src/storage/engine/arena.ts'

describe('write buffers of a disk', () => {
  it('are granted at once while memory is free and no request waits', async () => {
    const arena = new Arena(new Uint8Array(4 * 4096))
    const { signal } = new AbortController()
    const first = arena.tryTake(5000)
    expect(first?.bytes.length).equal(2 * 4096)
    expect(arena.tryTake(3 * 4096)).equal(undefined)
    const waiting = arena.take(3 * 4096, signal)
    expect(arena.tryTake(1), 'room that another one waits for').equal(undefined)
    first?.release()
    const second = await waiting
    expect(arena.tryTake(1)?.bytes.length).equal(4096)
    second.release()
  })

  it('are replaced once after a load, and only when no slot is held', () => {
    const arena = new Arena(new Uint8Array(8 * 1024 * 1024))
    const made: Uint8Array[] = []
    const trim = (times: number): number => {
      for (let call = 0; call < times; call++)
        arena.trim((bytes) => made[made.push(new Uint8Array(bytes)) - 1] as Uint8Array)
      return made.length
    }
    expect(trim(3)).equal(0)
    const slot = arena.tryTake(6 * 1024 * 1024)
    expect(trim(3)).equal(0)
    slot?.release()
    expect(trim(1)).equal(0)
    expect(trim(3)).equal(1)
    expect(arena.tryTake(1)?.bytes.buffer).equal(made[0]?.buffer)
  })

  it('stay available for small chunks when slow clients hold the rest with large ones', async () => {
    const arena = new Arena(new Uint8Array(8 * 1024 * 1024))
    const { signal } = new AbortController()
    const large = 1024 * 1024
    while (arena.tryTake(large) !== undefined);
    const waiting = arena.take(large, signal).then(() => 'large')
    const small = arena.take(4096, signal).then(() => 'small')
    expect(await Promise.race([waiting, small])).equal('small')
    expect(arena.tryTake(64 * 1024 + 4096)).not.equal(undefined)
    expect(arena.tryTake(large)).equal(undefined)
  })
})
