/** Heartbeat contents end up in the leader's replies, which every client must be able to decode. */

import { expect } from 'chai'
import { heartbeatFacts } from '../../../../src/meta/control/nodes/heartbeat.ts'
import { v1 } from '../../../../src/wire/messages.ts'

describe('a heartbeat', () => {
  it('truncates a long text at a character boundary', () => {
    const told = `${'x'.repeat(299)}😀${'x'.repeat(199)}😀`
    const finding = `${'x'.repeat(499)}😀`
    const heartbeat = v1.Heartbeat.decode(
      v1.Heartbeat.encode({
        check: { suspect: true, reason: told },
        faults: [{ path: told, reason: told }],
        corrupt: [{ chunk: 65_536, disk: 1, finding }],
        disks: [{ state: 'ok', reason: told, scrub: { state: 'running', notes: [finding] } }],
      }).finish(),
    )
    const { check, faults, corrupt, disks } = heartbeatFacts([{ number: 1, generation: 1 }], heartbeat)
    const texts = [
      check?.reason,
      ...faults.flatMap(({ path, reason }) => [path, reason]),
      ...corrupt.map((found) => found.finding),
      ...disks.flatMap(({ reason, scrub }) => [reason, ...(scrub?.notes ?? [])]),
    ]
    expect(texts.map((text) => [text?.length, text?.isWellFormed()])).deep.equal([
      [300, true],
      [300, true],
      [300, true],
      [500, true],
      [300, true],
      [500, true],
    ])
  })

  it('identifies the remaining disks by their position in the registration', () => {
    const report = { id: '', state: 'ok', capacityBytes: 1 }
    const message = { disks: [{ ...report, state: 'failed' }, report] }
    const heartbeat = v1.Heartbeat.decode(v1.Heartbeat.encode(message).finish())
    const { disks } = heartbeatFacts([undefined, { number: 7, generation: 3 }], heartbeat)
    expect(disks.map(({ number, generation, state }) => [number, generation, state])).deep.equal([[7, 3, 'ok']])
  })
})
