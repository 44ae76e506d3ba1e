/** Log lines on a stream that stalls or fails. */

import { Writable } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import { expect } from 'chai'
import { createBatchedLog, redirectLog } from '../../../src/drivers/telemetry/log-json.ts'
import { backlogMax, LogOutput } from '../../../src/drivers/telemetry/log-output.ts'
import { shell } from '../../support/processes.ts'

const driver = new URL('../../../src/drivers/telemetry/log-json.js', import.meta.url).href

describe('log output', () => {
  it('bounds what waits for a reader that has stopped, and reports the dropped lines when it reads again', async () => {
    const taken: string[] = []
    let release: (() => void) | undefined
    const stream = new Writable({
      write: (bytes: Buffer, _encoding, done) => {
        taken.push(bytes.toString())
        if (release === undefined) release = done
        else done()
      },
    })
    const output = new LogOutput(stream, (lines) => `dropped ${lines}\n`)
    const line = `${'x'.repeat(1023)}\n`
    for (let i = 0; i < 5000; i++) output.write(line)
    expect([stream.writableLength, output.dropped]).to.deep.equal([backlogMax, 5000 - 1024])
    release?.()
    await turn()
    output.write('next\n')
    expect(taken.slice(1024)).to.deep.equal([`dropped ${5000 - 1024}\n`, 'next\n'])
  })

  it('resumes on a new line after stderr failed for a while', async () => {
    const program = `
      import { ftruncateSync, readFileSync } from 'node:fs'
      import { setImmediate as turn } from 'node:timers/promises'
      const { createJsonLog, droppedLogLines } = await import(process.argv[1])
      process.on('SIGXFSZ', () => undefined)
      const log = createJsonLog({ level: 'info' })
      log.info('fills the file', { text: 'x'.repeat(2000) })
      for (let i = 0; i < 3; i++) {
        log.info('lost')
        log.info('lost')
        await turn()
      }
      ftruncateSync(2, 5)
      log.info('works again')
      await turn()
      console.log(droppedLogLines() + readFileSync(process.argv[2], 'utf8').slice(5))`
    const script = 'f=$(mktemp); (ulimit -f 1; "$0" --input-type=module -e "$2" "$3" "$f" 2>>"$f"); rm "$f"'
    const [dropped, ...lines] = (await shell(script, program, driver)).stdout.trim().split('\n')
    const events = lines.map((line) => JSON.parse(line) as { event: string; lines?: number })
    expect(dropped).to.equal('6')
    expect(events.map(({ event, lines: count }) => [event, count])).to.deep.equal([
      ['works again', undefined],
      ['log lines were dropped', 6],
    ])
  })
})

describe('the batched log', () => {
  it('writes the lines of a second together', () => {
    const writes: string[] = []
    redirectLog('batched', (text) => writes.push(text))
    const { log } = createBatchedLog({ by: 'batched' })
    const real = globalThis.setTimeout
    const timers: [fire: () => void, delayMs: number][] = []
    Object.assign(globalThis, { setTimeout: (...timer: [() => void, number]) => (timers.push(timer), { unref() {} }) })
    try {
      for (let line = 0; line < 10; line++) log.info('request')
    } finally {
      globalThis.setTimeout = real
    }
    expect([writes, timers.map(([, delayMs]) => delayMs)]).to.deep.equal([[], [1000]])
    timers[0]?.[0]()
    expect(writes.map((text) => text.trim().split('\n').length)).to.deep.equal([10])
  })
})
