/** Many handlers on one signal: each is called, and removed ones can be garbage-collected while the signal lives. */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect } from 'chai'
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
