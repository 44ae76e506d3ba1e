/** Tasks finish in any order, while each key's order, the checkpoint and the rate hold. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { Checkpoints } from '../../../src/replication/flow/checkpoints.ts'
import { KeyQueue, queuedMax } from '../../../src/replication/flow/key-queue.ts'

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

describe('the key queue of a replication flow', () => {
  it('runs the tasks of each key one at a time and in order', async () => {
    const tasks = fc.array(fc.record({ key: fc.constantFrom('a', 'b', 'c'), turns: fc.nat(3) }), { maxLength: 30 })
    await fc.assert(
      fc.property(tasks, async (list) => {
        const queue = new KeyQueue()
        const events: { key: string; at: number }[] = []
        for (const [at, { key, turns }] of list.entries()) {
          await queue.add(key, async () => {
            events.push({ key, at })
            for (let i = 0; i < turns; i++) await turn()
            events.push({ key, at })
          })
        }
        await queue.drain()
        for (const key of 'abc') {
          const wanted = list.flatMap((task, at) => (task.key === key ? [at, at] : []))
          expect(events.filter((event) => event.key === key).map(({ at }) => at)).to.deep.equal(wanted)
        }
      }),
    )
  })

  it('lets other keys pass a slow one, and makes the caller wait when it is full', async () => {
    const queue = new KeyQueue()
    let finish = (): void => undefined
    await queue.add('slow', () => new Promise((resolve) => (finish = resolve)))
    // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
    await new Promise<void>((resolve) => void queue.add('other', async () => resolve()))
    for (let i = 1; i < queuedMax; i++) await queue.add('slow', async () => undefined)
    let isQueued = false
    const last = queue.add('slow', async () => undefined).then(() => (isQueued = true))
    await turn()
    expect(isQueued).to.equal(false)
    finish()
    await last
    await queue.drain()
  })

  it('starts no task after a failure', async () => {
    const queue = new KeyQueue()
    const failure = new Error('timeout')
    let ran = false
    await queue.add('a', () => turn().then(() => Promise.reject(failure)))
    await queue.add('a', async () => void (ran = true))
    expect(await queue.drain().catch((error: unknown) => error)).to.equal(failure)
    expect(ran).to.equal(false)
  })
})

describe('the checkpoints of a replication flow', () => {
  it('reach exactly the last mark before the first unfinished task', async () => {
    await fc.assert(
      fc.property(fc.array(fc.oneof(fc.constantFrom('begin', 'mark'), fc.nat()), { maxLength: 80 }), (script) => {
        let reached = -1
        const checkpoints = new Checkpoints<number>((position) => (reached = position))
        const open: { at: number; done: () => void }[] = []
        const marks: number[] = []
        for (const [at, action] of script.entries()) {
          if (action === 'begin') open.push({ at, done: checkpoints.begin() })
          else if (typeof action === 'number') open.splice(action % Math.max(1, open.length), 1)[0]?.done()
          else {
            marks.push(at)
            checkpoints.mark(at)
          }
          expect(reached).to.equal(marks.findLast((mark) => mark < (open[0]?.at ?? Infinity)) ?? -1)
        }
      }),
    )
  })
})
