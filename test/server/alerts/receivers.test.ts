/** Real alerts against mocks on loopback, which answer as the documentation of each service says. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect } from 'chai'
import { composeMessage, type Message } from '../../../src/core/alerts/message.ts'
import { bodyOf } from '../../../src/core/alerts/receivers.ts'
import { openPoster } from '../../../src/drivers/http/http-poster.ts'
import { alertPolicies } from '../../../src/model/alerts/code-policy.ts'
import { type Alert, syncLimits } from '../../../src/model/alerts/sync.ts'
import type { AlertTargetSettings } from '../../../src/model/alerts/targets.ts'
import { adviceOf } from '../../../src/model/health-codes.ts'
import type { AlertEnv } from '../../../src/server/alerts/ports.ts'
import { send } from '../../../src/server/alerts/send.ts'

const codes = Object.keys(alertPolicies)
const workflow = '/workflows/0123/triggers/manual/paths/invoke?sig=SECRET'

function alertOf(code: string, summary: string, severity = 'warning'): Alert {
  return { code, severity, summary, subject: '', machine: 'b', sinceMs: 0 }
}

function messageOf(firing: Alert[], effects: Alert[] = []): Message {
  const context = { clusterId: 'ab'.repeat(16), machine: 'a', target: 'chat', wallMs: 0 }
  return composeMessage({ reason: 'firing', firing, resolved: [], effects }, context)
}

const deadDisk = messageOf(
  [alertOf('DISK_FAILED', 'disk b/1 at /disks/a has failed'), alertOf('NODE_DOWN', 'node c is down. '.repeat(80))],
  [alertOf('CHUNKS_DEGRADED', 'many chunks. '.repeat(50)), alertOf('CHUNKS_LAST_COPY', '9 chunks', 'critical')],
)

describe('the receivers of alerts', () => {
  let answer: (body: string) => [status: number, text: string]
  let accepted: string[]
  const server = createServer((request, response) => {
    text(request).then(
      (body) => {
        const [status, reply] = answer(body)
        if (status < 300) accepted.push(body)
        response.writeHead(status).end(reply)
      },
      () => response.destroy(),
    )
  })
  before(() => once(server.listen(0, '127.0.0.1'), 'listening'))
  beforeEach(() => void (accepted = []))
  after(() => server.close().closeAllConnections())
  const env = { openPoster, clock: { after: () => ({ cancel: () => {} }) } } as unknown as AlertEnv
  const deliver = (settings: AlertTargetSettings, path = '/SECRET') =>
    send(env, { ...settings, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}` }, deadDisk)
  const refusingOver = (lengthMax: number) => (body: string) =>
    (JSON.parse(body).text.length > lengthMax ? [400, 'too long'] : [200, 'ok']) as [number, string]

  it("get a dead disk within Discord's limit, with its advice and its critical effect", async () => {
    answer = refusingOver(2000)
    expect(deadDisk.text.length).to.be.above(2000)
    expect(await deliver({ format: 'slack' })).to.eql({ isDelivered: true, error: '' })
    expect(JSON.parse(accepted[0]!).text)
      .to.include('disk b/1 at /disks/a has failed')
      .and.include(adviceOf('DISK_FAILED')!.act)
      .and.include('NODE_DOWN')
      .and.include('CHUNKS_LAST_COPY (critical)')
      .and.include('shortened')
  })

  it('get the first finding of the largest message within their limits, for each code', () => {
    const summary = `first fact ${'<@&語😀'.repeat(syncLimits.summaryMax)}`.slice(0, syncLimits.summaryMax)
    const others = codes.slice(0, syncLimits.conditionsMax).map((code) => alertOf(code, `other ${summary}`))
    for (const code of codes) {
      const message = messageOf([alertOf(code, summary), ...others], others)
      const [slack, plain] = [JSON.parse(bodyOf('slack', message).body).text as string, bodyOf('text', message).body]
      expect(slack.length, code).to.be.at.most(2000)
      expect(Buffer.byteLength(plain), code).to.be.below(4096)
      for (const body of [slack, plain]) expect(body, code).to.include('\nfirst fact').and.include('What to do: ')
    }
  })

  it('get a brief message if they have a lower limit', async () => {
    answer = refusingOver(1024)
    expect((await deliver({ format: 'slack' })).isDelivered).to.equal(true)
    expect(accepted[0]).to.include('disk b/1 at /disks/a has failed')
    answer = refusingOver(10)
    expect((await deliver({ format: 'slack' })).error).to.include('status 400')
  })

  it('fail if they answer 200 for a message that they drop', async () => {
    const teams = 'Microsoft Teams endpoint returned HTTP error 429 with ContextId SECRET'
    for (const [settings, reply, error] of [
      [{ heartbeatMs: 60_000 }, 'OK', ''],
      [{ heartbeatMs: 60_000 }, 'OK (not found)', 'the monitor has no check with this URL'],
      [{ heartbeatMs: 60_000 }, 'OK (rate limited)', 'the monitor ignored the call, because it is called too often'],
      [{ format: 'slack' }, '1', ''],
      [{ format: 'slack' }, teams, 'Teams did not post the message (HTTP error 429)'],
      [
        { format: 'json' },
        `Webhook message delivery failed with error: ${teams}`,
        'Teams did not post the message (HTTP error 429)',
      ],
      // A receiver that repeats the message has taken it.
      [{ format: 'text' }, JSON.stringify({ message: teams }), ''],
    ] as const) {
      answer = () => [200, reply]
      expect(await deliver(settings), reply).to.eql({ isDelivered: error === '', error })
    }
  })

  it('get an Adaptive Card if they are a workflow of Teams', async () => {
    answer = () => [202, '']
    for (const format of ['json', 'slack'] as const) await deliver({ format }, workflow)
    await deliver({ format: 'json' })
    const [json, slack, other] = accepted.map((body) => JSON.parse(body))
    for (const { type, attachments } of [json, slack]) {
      expect([type, attachments[0].content.type]).to.eql(['message', 'AdaptiveCard'])
      expect(JSON.stringify(attachments[0].content.body)).to.include('disk b/1 at /disks/a has failed')
    }
    expect(json).to.deep.include(other)
    expect(other).not.to.have.property('attachments')
  })
})
