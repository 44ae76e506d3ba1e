/** One server's alerts, with a member that answers what the test sets. */

import { expect } from 'chai'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { Alerter } from '../../../src/server/alerts/alerter.ts'
import type { AlertEnv, AlertMembership } from '../../../src/server/alerts/ports.ts'
import { alertUrl, heartbeatUrl, SimReceiver } from '../../../src/sim/alerts/receiver.ts'
import { bystander } from '../../../src/sim/cluster/run.ts'
import { simClock, World } from '../../../src/sim/world/clock.ts'
import { turns } from '../../../tools/turns.ts'

function machine() {
  const world = new World({ turns })
  const [clock, receiver] = [simClock(world, bystander('a')), new SimReceiver(world)]
  const drive = { text: undefined as string | undefined, isBroken: false }
  const observation = { summary: '', conditions: [] as object[], maintained: [], reporting: ['s'], incidents: [] }
  const call = async (_address: string, _method: unknown, { body }: { body: string }) => ({
    body: JSON.stringify({
      records: [],
      restarts: [],
      hasLease: true,
      ...(JSON.parse(body).wantsObservation && { observation }),
    }),
  })
  const write = async (_name: string, text: string): Promise<void> => {
    if (drive.isBroken) throw new StoreError('IO', 'EIO')
    drive.text = text
  }
  const env = {
    clock,
    crypto: nodeCrypto,
    log: { warn: () => {} },
    directory: { read: () => drive.text, write },
    network: { connect: () => ({ call, close: async () => {} }) },
    openPoster: receiver.posterOf('a', clock),
  } as unknown as AlertEnv
  const start = (): Alerter => {
    const alerter = new Alerter(env)
    const assignment = { clusterId: 'c', name: 'a', members: [{ id: 'a', address: 'a:1' }] }
    alerter.follow({ assignment, credentials: { ca: '', key: { sign: () => {} } } } as unknown as AlertMembership, {})
    const all = [
      { url: alertUrl, format: 'json' },
      { url: heartbeatUrl, heartbeatMs: 10_000 },
    ]
    const targets = all.map((settings, at) => ({ id: `t${at}`, name: `t${at}`, settings, isTested: true }))
    alerter.configure(JSON.stringify({ targets, mutes: [] }))
    alerter.ready()
    return alerter
  }
  const find = (code: string, severity: string, where = '') =>
    observation.conditions.push({ code, severity, machine: where, subject: '', summary: '' })
  return { env, drive, receiver, start, find, pass: (ms: number) => world.run(world.nowMs + ms, () => {}) }
}

describe('the alerts of one server', () => {
  const fail = (alerter: Alerter) => alerter.fail(new StoreError('IO', 'broken'), false, new AbortController().signal)

  it('stop the heartbeat for a critical effect of a warning, and name it', async () => {
    const { start, find, pass, receiver } = machine()
    find('DISK_FAILED', 'warning', 'a')
    find('CHUNKS_LAST_COPY', 'critical')
    start()
    await pass(60_000)
    expect(receiver.heartbeats).to.equal(0)
    expect(receiver.messages[0]?.title).to.include('critical: DISK_FAILED on a')
    expect(receiver.messages[0]?.text).to.include('Also CHUNKS_LAST_COPY (critical)')
  })

  it('report a storage machine that dies soon after a planned restart', async () => {
    const { start, find, pass, receiver } = machine()
    await Promise.all([start().stop(), pass(5000)])
    start()
    await pass(20_000)
    find('MACHINE_DOWN', 'warning', 's')
    await pass(60_000)
    expect(receiver.messages).to.have.length(1)
  })

  it('report an exit after the data drive has failed, and then one refused start each hour', async () => {
    const { env, start, drive, pass, receiver } = machine()
    const alerter = start()
    await pass(20_000)
    drive.isBroken = true
    await Promise.all([fail(alerter), pass(5000)])
    expect(receiver.messages).to.have.length(1)
    const restartLoop = async (): Promise<void> => {
      while (env.clock.monotonicMs() < 7_200_000) {
        await fail(new Alerter(env))
        await new Promise<void>((resolve) => env.clock.after(20_000, resolve))
      }
    }
    await Promise.all([restartLoop(), pass(7_400_000)])
    expect(receiver.messages).to.have.length(3)
  })
})
