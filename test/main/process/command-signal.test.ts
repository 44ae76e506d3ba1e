/** A drill undoes what it did whoever goes away meanwhile: its terminal, or the reader of what it writes. */

import { EventEmitter } from 'node:events'
import { expect } from 'chai'
import { abortOnSignal } from '../../../src/main/process/command-signal.ts'

class FakeProcess extends EventEmitter {
  readonly written: string[] = []
  readonly exits: number[] = []
  readonly stderr = Object.assign(new EventEmitter(), { write: (text: string) => this.written.push(text) })
  exit(code: number): void {
    this.exits.push(code)
  }
}

describe('signals during a drill', () => {
  let process: FakeProcess
  let controller: AbortController

  beforeEach(() => {
    process = new FakeProcess()
    controller = new AbortController()
    abortOnSignal(process, controller)
  })

  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    it(`${signal} ends it, and so that it can clean up`, () => {
      expect(process.emit(signal)).to.equal(true)
      expect(controller.signal.aborted).to.equal(true)
      // A second Ctrl-C of somebody who waits, or of a shell that closes too.
      expect(process.emit(signal)).to.equal(true)
      expect(process.exits).to.deep.equal([])
    })
  }

  it('goes on when nobody reads stderr any more', () => {
    expect(() => process.stderr.emit('error', new Error('EPIPE'))).not.to.throw()
    expect(controller.signal.aborted).to.equal(false)
  })

  it('ends at once when it is asked for the third time, having said so', () => {
    process.emit('SIGINT')
    process.emit('SIGINT')
    expect(process.written.join('')).to.match(/interrupt once more to exit now/)
    process.emit('SIGTERM')
    expect(process.exits).to.deep.equal([1])
  })
})
