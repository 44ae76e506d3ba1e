/** Many handlers on one signal: each is called, and removed ones can be garbage-collected while the signal lives. */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect } from 'chai'
import { LightSignal } from '../../../src/base/async/light-signal.ts'
import { onAbort } from '../../../src/base/async/on-abort.ts'

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

describe('onAbort', () => {
  it('calls all registered handlers, and no removed one', () => {
    const controller = new AbortController()
    const called: string[] = []
    const stops = ['a', 'b', 'c'].map((name) => onAbort(controller.signal, () => called.push(name)))
    stops[1]?.()
    controller.abort()
    expect(called).deep.equal(['a', 'c'])
  })

  it('treats a light signal like a real one', () => {
    for (const controller of [new AbortController(), new LightSignal()]) {
      const { signal } = controller
      const [first, second] = [new Error('first'), new Error('second')]
      const called: string[] = []
      const twice = (): number => called.push('twice')
      onAbort(signal, twice)
      onAbort(signal, twice)
      onAbort(signal, () => stop())
      const stop = onAbort(signal, () => called.push('removed'))
      controller.abort(first)
      onAbort(signal, () => called.push('late'))
      controller.abort(second)
      expect([called, signal.aborted, signal.reason]).deep.equal([['twice', 'twice'], true, first])
      expect(() => signal.throwIfAborted()).to.throw(first)
    }
  })

  it('retains no removed handler, however long the signal lives', async () => {
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc') as () => void
    const { signal } = new AbortController()
    const use = (): WeakRef<Uint8Array> => {
      const body = new Uint8Array(1024)
      onAbort(signal, () => body.fill(0))()
      return new WeakRef(body)
    }
    const used = [use(), use(), use()]
    const kept = (): number[] => used.flatMap((body, at) => (body.deref() === undefined ? [] : [at]))
    for (let tries = 0; tries < 20 && kept().length > 0; tries++) {
      await turn()
      collect()
    }
    expect(kept()).deep.equal([])
    expect(signal.aborted).equal(false)
  })
})
