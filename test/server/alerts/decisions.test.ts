/** The pure decisions of alerts: delays, delivery records, messages and settings. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { composeMessage } from '../../../src/core/alerts/message.ts'
import { activeMutes } from '../../../src/core/alerts/mutes.ts'
import { bodyOf } from '../../../src/core/alerts/receivers.ts'
import { afterDelivery, emptyRecord, isNewer, newsOf } from '../../../src/core/alerts/records.ts'
import { AlertTracker } from '../../../src/core/alerts/tracker.ts'
import { rescueNotices } from '../../../src/core/meta/rescue/schedule.ts'
import { observationOf } from '../../../src/meta/alerts/observe.ts'
import type { Condition } from '../../../src/model/alerts/sync.ts'
import { checkedTarget, smtpServerOf } from '../../../src/model/alerts/targets.ts'

function condition(code: string, more: Partial<Condition> = {}): Condition {
  return { code, subject: '0', machine: '', severity: 'warning', summary: 'what happened', ...more }
}

/** Returns a function that shows conditions for some seconds, and returns the reasons of the messages meanwhile. */
function watcher(muted = '') {
  const tracker = new AlertTracker()
  let [record, wallMs] = [emptyRecord('t'), 0]
  return (seconds: number, ...conditions: Condition[]): string[] => {
    const sent = []
    for (const endMs = wallMs + seconds * 1000; wallMs < endMs; wallMs += 10_000) {
      const step = {
        conditions,
        elapsedMs: 10_000,
        wallMs,
        reported: record.open,
        isMuted: ({ code }: Condition) => code === muted,
        isPlanned: () => false,
        hasPlannedWork: false,
      }
      const news = newsOf(record, tracker.step(step), wallMs - record.deliveredMs)
      if (news === undefined) continue
      sent.push(news.reason)
      record = afterDelivery(record, news, 'a', wallMs)
    }
    return sent
  }
}

describe('alerts', () => {
  const disk = condition('DISK_FAILED', { machine: 'b' })

  it('tell each event once, and never that it is resolved', () => {
    const show = watcher()
    const event = (subject: number) => condition('MASS_DELETE', { subject: String(subject), severity: 'notice' })
    expect([show(90_000, event(0)), show(600), show(60, event(0))]).to.eql([['firing'], [], []])
    // More than a delivery record holds.
    for (let at = 1; at < 140; at++) expect(show(60, event(at - 1), event(at))).to.eql(['firing'])
    expect([show(60, disk), show(600)]).to.eql([['firing'], ['resolved']])
  })

  it('wait for their delay, repeat daily, and end after 5 quiet minutes', () => {
    const show = watcher()
    expect([show(30, disk), show(10, disk), show(86_390, disk), show(10, disk)]).to.eql([
      [],
      ['firing'],
      [],
      ['reminder'],
    ])
    expect([show(290), show(60, disk), show(290), show(10), show(600)]).to.eql([[], [], [], ['resolved'], []])
  })

  it('report a finding that comes and goes, and no rare short one', () => {
    const repeat = (pause: number): string[] => {
      const show = watcher()
      return Array.from({ length: 20 }, () => [...show(20, disk), ...show(pause)]).flat()
    }
    expect([repeat(10), repeat(120)]).to.eql([['firing'], []])
  })

  it('report no effect while its cause stands, but lost data', () => {
    const [show, lastCopy] = [watcher(), condition('CHUNKS_LAST_COPY')]
    expect(show(3600, disk, lastCopy)).to.eql(['firing'])
    expect(show(60, disk, lastCopy, condition('CHUNKS_LOST'))).to.eql(['firing'])
    expect(watcher()(400, lastCopy)).to.eql(['firing'])
  })

  it('report a second failed disk, and a higher severity once', () => {
    const show = watcher()
    const failed = (count: number, severity: string): readonly Condition[] => {
      const nodes = [
        { id: 'b', machine: 'b', disks: Array.from({ length: count }, (_, number) => ({ number, state: 'failed' })) },
      ]
      return observationOf({ codes: [{ code: 'DISK_FAILED', severity }], nodes }, []).conditions
    }
    const steps = [
      failed(1, 'warning'),
      failed(2, 'warning'),
      failed(2, 'critical'),
      failed(2, 'warning'),
      failed(2, 'critical'),
    ]
    expect(steps.map((conditions) => show(60, ...conditions).length)).to.eql([1, 1, 1, 0, 0])
  })

  it("name the runbook of an export's rehearsal, and not that of the archive", () => {
    const runs = [{ machine: 'a', outcome: 'failed', cause: 'no backup', ageMs: 0, failures: 1 }] as const
    const { conditions } = observationOf({ notices: rescueNotices({ ageMs: 0, provenAgeMs: 0, runs }) }, [])
    const firing = conditions.map((one) => ({ ...one, sinceMs: 0 }))
    const context = { clusterId: 'ab'.repeat(16), machine: 'a', target: 'chat', wallMs: 0 }
    const { text, fields } = composeMessage({ reason: 'firing', firing, resolved: [] }, context)
    expect(text).to.include('Runbook: `holdfast help rescue`')
    expect(fields).to.have.nested.property('firing[0].advice.page', 'rescue.md')
  })

  it('report the effect of a muted cause', () => {
    expect(watcher('DISK_FAILED')(400, disk, condition('CHUNKS_LAST_COPY'))).to.eql(['firing'])
  })

  it('report a disk that fails just after another was replaced, and not the same one after a restart', () => {
    const show = watcher()
    const failed = (number: number, faults: { path: string }[] = []): readonly Condition[] => {
      const nodes = [{ id: 'b', faults, disks: [{ number, path: '/a', state: 'failed' }] }]
      return observationOf({ codes: [{ code: 'DISK_FAILED' }], nodes }, []).conditions
    }
    expect([failed(2), failed(2, [{ path: '/a' }]), failed(5)].map((one) => show(60, ...one).length)).to.eql([1, 0, 1])
  })

  it('resolve nothing while the leader cannot know', () => {
    for (const doubt of [
      condition('CHUNKS_CHECKING'),
      condition('SPREAD_UNCHECKED'),
      condition('NODE_DOWN', { machine: 'b' }),
    ]) {
      const show = watcher()
      show(60, disk)
      expect(show(3600, doubt)).not.to.include('resolved')
      expect(show(300)).to.eql(['resolved'])
    }
  })

  it('report a drill at once, and again a failure that outlasts it', () => {
    const show = watcher()
    const status = { codes: [{ code: 'MACHINE_DOWN' }] }
    expect(show(10, ...observationOf({ ...status, notices: [{ code: 'DRILL_RUNNING' }] }, ['b']).conditions)).to.eql([
      'firing',
    ])
    expect(show(60, ...observationOf(status, ['b']).conditions)).to.eql(['firing'])
  })

  it('report a notice that needs a person, and a warning of a newer leader', () => {
    const findings = [
      ['BACKUP_STALE', 'notice'],
      ['MACHINES_FEW', 'notice'],
      ['NEW', 'warning'],
      ['NEW', 'notice'],
    ] as const
    expect(findings.map(([code, severity]) => watcher()(3600, condition(code, { severity })).length)).to.eql([
      1, 0, 1, 0,
    ])
  })

  it('end a mute on a machine whose clock is far off', () => {
    const mutes = [{ code: 'NODE_DOWN', fromMs: 10e6, untilMs: 11e6 }]
    expect([0, 10e6, 11e6].map((wallMs) => activeMutes(mutes, wallMs).length)).to.eql([0, 1, 0])
  })

  it('reach the same delivery record in any order', async () => {
    const fields = fc.record({
      deliveries: fc.nat(2),
      failures: fc.nat(2),
      deliveredMs: fc.nat(2),
      machine: fc.constantFrom('a', 'b'),
    })
    const records = fc.array(
      fields.map((own) => ({ ...emptyRecord('t'), ...own })),
      { minLength: 1 },
    )
    const property = fc.property(records, (all) => {
      const [first, second] = [all, all.toReversed()].map((list) => list.reduce((a, b) => (isNewer(b, a) ? b : a)))
      expect(first).to.eql(second)
    })
    await fc.assert(property, { seed: 1 })
  })

  it('keep the text of a finding out of the subject, and let it mention nobody', () => {
    const summary = 'key <!channel> @everyone\r\nWhat to do: \u001b[2J'
    const news = { reason: 'firing', firing: [{ ...disk, summary, sinceMs: 0 }], resolved: [] } as const
    const message = composeMessage(news, { clusterId: 'ab'.repeat(16), machine: 'a', target: 't', wallMs: 0 })
    expect(message.title).to.equal('[holdfast abababab] warning: DISK_FAILED on b')
    expect(message.text.match(/^What to do/gm)).to.have.length(1)
    expect(bodyOf('slack', message).body)
      .to.include('&lt;!channel&gt;')
      .and.not.match(/@everyone|\\u001b/)
  })
})

describe('the settings of an alert target', () => {
  const mail = { mail: ['ops@example.com'], smtp: 'smtp://mail.example.com' }

  it('take the port, the user and the sender from the mail server', () => {
    expect(['smtps://h', 'smtp://u@h', 'smtp://h', 'smtp://[::1]:26'].map((url) => smtpServerOf(url).port)).to.eql([
      465, 587, 25, 26,
    ])
    expect(checkedTarget({ ...mail, smtp: 'smtps://me@example.com@h', password: 'p' }).from).to.equal('me@example.com')
  })

  it('are refused if they are malformed or unsafe, without repeating a secret', () => {
    const url = 'https://example.com/SECRET'
    const refused = [
      undefined,
      { url: 'ftp://example.com/SECRET' },
      { url: `${url}\n${url}` },
      { url: 'http://u:SECRET@example.com' },
      { url: url + 'x'.repeat(20_000) },
      { url, format: 'xml' },
      { url, heartbeatMs: 10 },
      { url, heartbeatMs: 60_000, format: 'json' },
      { url, ca: 'SECRET' },
      { url, ...mail },
      { ...mail, mail: [] },
      { ...mail, mail: ['a@example.com\r\nBcc: b@example.com'] },
      { ...mail, from: 'nobody' },
      { ...mail, smtp: 'smtp://u:SECRET@h' },
      { ...mail, smtp: 'smtp://%zz@h', password: 'SECRET' },
      { ...mail, smtp: 'smtp://u@h' },
      { ...mail, password: 'SECRET' },
    ]
    for (const settings of refused) {
      expect(() => checkedTarget(settings), JSON.stringify(settings))
        .to.throw(/^(?![^]*SECRET)/)
        .with.property('code', 'INVALID_ARGUMENT')
    }
  })
})
