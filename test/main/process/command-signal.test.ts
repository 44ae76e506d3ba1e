/** A drill undoes its faults even if its terminal or the reader of its output goes away. */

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
    it(`${signal} aborts it and lets it clean up`, () => {
      expect(process.emit(signal)).to.equal(true)
      expect(controller.signal.aborted).to.equal(true)
      // A second Ctrl-C from an impatient user, or a signal from a closing shell.
      expect(process.emit(signal)).to.equal(true)
      expect(process.exits).to.deep.equal([])
    })
  }

  it('continues when stderr is closed', () => {
    expect(() => process.stderr.emit('error', new Error('EPIPE'))).not.to.throw()
    expect(controller.signal.aborted).to.equal(false)
  })

  it('exits at once on the third signal, after a warning', () => {
    process.emit('SIGINT')
    process.emit('SIGINT')
    expect(process.written.join('')).to.match(/interrupt once more to exit now/)
    process.emit('SIGTERM')
    expect(process.exits).to.deep.equal([1])
  })
})
