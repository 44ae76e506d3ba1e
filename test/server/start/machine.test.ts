/** The order in which a machine starts and stops its nodes and its backups (server rule 12). */

import { expect } from 'chai'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { createJsonLog } from '../../../src/drivers/telemetry/log-json.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { Machine, type MachineParts } from '../../../src/server/start/machine.ts'
import type { Client } from '../../../src/server/start/ports.ts'

const place = { host: '127.0.0.1', port: 7400, storageIds: ['a'] }
const onlyMember = {
  gatewayId: 'a',
  member: { id: 'a', state: 'member' },
  members: [{ id: 'a', address: '127.0.0.1:7400' }],
}
const real = createNodeClock()
const clock: Clock = {
  monotonicMs: () => real.monotonicMs(),
  wallMs: () => real.wallMs(),
  after: (delayMs, handler) => real.after(delayMs / 100, handler),
}

/** Runs a machine until it is ready. Each call of its backups lasts until `pause` resolves. */
async function stepsOf(pause: () => Promise<void>, own: object = {}): Promise<string> {
  const steps: string[] = []
  const step = (name: string) => async (): Promise<void> => void steps.push(name)
  const nothing = async (): Promise<void> => undefined
  const start = (title: string): Client => {
    steps.push(title)
    return { title, seeds: [], isReady: async () => true, replace: nothing }
  }
  const stopping = new AbortController()
  const parts: MachineParts = {
    env: { clock, log: createJsonLog({ level: 'error' }) },
    say: (line) => steps.push(line),
    enrollment: {
      assignment: { ...place, clusterId: 'c', name: 'a', role: 'server', zone: 'z', members: [], ...own },
      sealedCaKey: undefined,
      recordedAddress: '127.0.0.1:7400',
      refreshSoon: () => undefined,
      move: nothing,
      follow: nothing,
    },
    member: { lostId: undefined, restart: async () => {}, follow: step('meta') },
    checkIncarnation: nothing,
    backups: {
      follow: step('backups'),
      ready: () => pause().then(step('backed up')),
      stop: () => pause().then(step('drained')),
    },
    processes: {
      watch: () => undefined,
      checkCertificate: nothing,
      startStorage: () => start('storage'),
      stopClients: step('stop storage'),
      stopAll: step('stop meta'),
    },
    services: {
      updateRootKey: nothing,
      createBuckets: nothing,
      applyFile: nothing,
      finishFile: nothing,
      startGateway: () => start('gateway'),
      startConsole: () => start('console'),
      followJobs: async (_id, onOpen) => onOpen(),
    },
    reports: {
      publish: () => undefined,
      saveState: nothing,
      ready: () => step('ready')().then(() => stopping.abort()),
    },
  }
  const options = { ...place, dir: '/data', listenHost: place.host, s3Names: [], join: undefined, acceptsEmpty: false }
  await new Machine(parts, options).run(stopping.signal)
  return steps.join(', ')
}

describe('a machine', () => {
  it('waits for its backups before it is ready, and before it stops its meta node', async () => {
    const steps = await stepsOf(() => new Promise((resolve) => clock.after(100, resolve)))
    expect(steps).to.equal('meta, storage, backups, backed up, ready, stop storage, drained, stop meta')
  })

  it('starts and stops although its backups hang', async () => {
    const steps = await stepsOf(() => new Promise(() => undefined))
    expect(steps).to.equal('meta, storage, backups, ready, stop storage, stop meta')
  })

  it('opens the gateway of an only member after the first backup (history rule 7)', async () => {
    const steps = await stepsOf(() => new Promise((resolve) => clock.after(5000, resolve)), onlyMember)
    expect(steps).to.include('backups, backed up, gateway, console, ready')
  })

  it('opens that gateway with a warning if the backups hang', async () => {
    const steps = await stepsOf(() => new Promise(() => undefined), onlyMember)
    expect(steps).to.match(/backups, the disks have no current backup.*, gateway, console, ready/)
  })
})
