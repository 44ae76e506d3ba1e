/** The supervisor of `up` and `server`, with real child processes. */

import { appendFileSync, mkdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { rotateLog } from '../../../src/main/supervisor/log-rotation.ts'
import { Supervisor } from '../../../src/main/supervisor/supervisor.ts'
import { until } from '../../support/processes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe('the supervisor', () => {
  const path = temporaryDirectory()
  let lines: string[]
  let supervisor: Supervisor
  beforeEach(() => {
    lines = []
    mkdirSync(path('logs'))
    supervisor = new Supervisor({ dir: path(), single: false, say: (line) => lines.push(line) })
  })
  afterEach(() => supervisor.stopAll())

  it('restarts a child with its current arguments, and says why it ended (server rule 12)', async () => {
    let starts = 0
    const args = (): string[] => ['storage', `--wrong-${++starts}`]
    supervisor.start({ id: 's1', kind: 'storage', title: 'storage node s1', args, restarts: true })
    await until('it has ended twice', () => lines.length >= 2)
    expect(lines[1]).to.match(/^storage node s1 is restarted, because it ended \(exit code 2\): .*--wrong-2/)
  })

  it('stops the gateway, then storage, then meta (server rule 12)', async () => {
    const events: string[] = []
    for (const kind of ['storage', 'meta', 'gateway'] as const) {
      const child = supervisor.start({ id: kind, kind, title: kind, args: () => ['--version'], restarts: true })
      const signal = child.signal.bind(child)
      child.signal = (name: string) => {
        events.push(`${name} ${kind}`)
        child.ended = child.ended.then(() => void events.push(`${kind} ended`))
        signal(name as 'SIGTERM')
      }
    }
    await supervisor.stopAll()
    expect(events).to.eql(['gateway', 'storage', 'meta'].flatMap((kind) => [`SIGTERM ${kind}`, `${kind} ended`]))
    expect(lines).to.eql([])
  })

  for (const single of [false, true]) {
    it(`rotates a large log within seconds while it runs${single ? ', in one process' : ''}`, async () => {
      await supervisor.stopAll()
      supervisor = new Supervisor({ dir: path(), single, say: (line) => lines.push(line) })
      const args = (): string[] => ['storage', '--wrong']
      const { logPath } = supervisor.start({ id: 'rotated', kind: 'storage', title: 'node', args, restarts: false })
      truncateSync(logPath, 17 << 20)
      await until('the log is rotated', () => statSync(logPath).size < 1 << 20)
      expect(statSync(`${logPath}.1`).size).to.be.at.least(17 << 20)
    })
  }

  it('keeps one older part of a log that has grown too large', () => {
    writeFileSync(path('log'), 'first\n')
    rotateLog(path('log'), 6)
    appendFileSync(path('log'), 'second\n')
    rotateLog(path('log'), 6)
    expect(['log', 'log.1'].map((name) => readFileSync(path(name), 'utf8'))).to.eql(['', 'first\nsecond\n'])
  })
})
