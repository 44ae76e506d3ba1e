/** The audit log and its file. */

import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, statSync } from 'node:fs'
import { expect } from 'chai'
import { AuditFile, type AuditFileLimits } from '../../../src/drivers/telemetry/audit-file.ts'
import { auditKindsMax, auditWindowMs, createAuditLog } from '../../../src/drivers/telemetry/audit-log.ts'
import type { LogFields } from '../../../src/ports/log.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { turnsUntil } from '../../support/turns.ts'

const entry = { who: 'user:ann', call: 'Open', resource: 'photos/a', from: '10.0.0.1:4000', result: 'ok' }

describe('audit log', () => {
  const path = temporaryDirectory()

  function open(file = path('audit.log'), limits?: AuditFileLimits) {
    const clock = new ManualClock()
    const { log, events } = recordingLog()
    return { clock, events, audit: createAuditLog(clock, new AuditFile({ clock, log }, file, limits), false) }
  }

  function lines(file = path('audit.log')): LogFields[] {
    const text = existsSync(file) ? readFileSync(file, 'utf8') : ''
    return text.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line) as LogFields]))
  }

  it('writes one JSON line with a time for each entry, to a file that only its owner reads', async () => {
    const { audit, clock } = open()
    const forged = { ...entry, resource: 'a\n{"who":"admin"}', trace: '0c1f' }
    audit.record(entry, false)
    audit.record(forged, false)
    clock.advance(1000)
    await turnsUntil(() => lines().length > 0)
    const time = '2023-11-14T22:13:20.000Z'
    expect(lines()).deep.equal([entry, forged].map((one) => ({ time, ...one })))
    expect(statSync(path('audit.log')).mode & 0o777).equal(0o600)
    await audit.flush()
  })

  it('writes the first of repeated entries at once, and the others as a count', async () => {
    const { audit, clock } = open()
    for (let i = 0; i < 100; i++) audit.record({ ...entry, from: `10.0.0.1:${4000 + i}`, trace: String(i) }, true)
    clock.advance(auditWindowMs)
    for (let i = 0; i < 3; i++) audit.record({ ...entry, from: `[::1]:${4000 + i}` }, true)
    await audit.flush()
    expect(lines().map(({ from, count }) => [from, count])).deep.equal([
      ['10.0.0.1:4000', undefined],
      ['10.0.0.1', 99],
      ['[::1]:4000', undefined],
      ['[::1]', 2],
    ])
  })

  it('counts a flood of different denials in a bounded number of lines', async () => {
    const { audit } = open()
    for (let i = 0; i < 5000; i++) audit.record({ ...entry, who: `user:u${i % 2000}`, resource: `b/${i}` }, true)
    await audit.flush()
    expect(lines().length).at.most(2 * auditKindsMax + 1)
    expect(lines().reduce((sum, { count = 1 }) => sum + Number(count), 0)).equal(5000)
  })

  it('rotates by size, keeps a fixed number of files, and survives a move by another tool', async () => {
    const { audit } = open(path('audit.log'), { fileBytesMax: 200, filesKept: 2, queueLengthMax: 1000 })
    for (let i = 0; i < 9; i++) {
      audit.record({ ...entry, trace: String(i) }, false)
      await audit.flush()
    }
    const traces = readdirSync(path())
      .sort()
      .map(
        (name) =>
          `${name} ${lines(path(name))
            .map(({ trace }) => trace)
            .join()}`,
      )
    expect(traces).deep.equal(['audit.log 8', 'audit.log.1 6,7', 'audit.log.2 4,5'])
    renameSync(path('audit.log'), path('moved'))
    audit.record(entry, false)
    await audit.flush()
    expect(lines()).length(1)
  })

  it('drops lines that overflow its queue or cannot be written, and says how many', async () => {
    const file = path('later', 'audit.log')
    const { audit, events } = open(file, { fileBytesMax: 2 ** 20, filesKept: 1, queueLengthMax: 1000 })
    audit.record(entry, false)
    await audit.flush()
    expect(events).length(1)
    expect(events[0]).include({ level: 'warn', event: 'audit lines were dropped', lines: 1 })
    mkdirSync(path('later'))
    for (let i = 0; i < 100; i++) audit.record(entry, false)
    await audit.flush()
    const written = lines(file)
    expect(written.length).below(12)
    expect(written.at(-1)?.['dropped']).equal(101 - (written.length - 1))
  })
})
