/**
 * S3 gets with temporary keys against those with plain keys, in a cluster with many users and groups.
 *
 * Usage: npm run bench -- identity [--users 10000] [--groups 100] [--rounds 5] [--seconds 2]
 * bench/README.md describes the method.
 */

import { tmpdir } from 'node:os'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { connect } from '../src/main/index.ts'
import { circumstances, median, nowMs, rounded, say, writeResults } from './lib/figures.ts'
import { cpuSeconds, runInScratch, stopAtEnd } from './lib/processes.ts'
import { countOf } from './lib/words.ts'
import type { S3Access } from './peers/s3-store.ts'
import { loopOver } from './s3/cells.ts'
import { bucketPath, Client, elements, type StoredObject } from './s3/client.ts'
import type { Connection } from './s3/connection.ts'
import { gatewayOfUp, startUp } from './s3/holdfast.ts'
import { queryOf, Signer, type SigningKey } from './s3/signer.ts'

const inFlight = 64
const objectCount = 2000
const objectBytes = 4096

const { values } = parseArgs({
  options: {
    users: { type: 'string', default: '10000' },
    groups: { type: 'string', default: '100' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '2' },
  },
})
const plan = {
  users: countOf('--users', values.users),
  groups: countOf('--groups', values.groups),
  rounds: countOf('--rounds', values.rounds),
  seconds: countOf('--seconds', values.seconds),
}

interface Round {
  readonly perSecond: number
  readonly gatewayCpuMs: number
}

/** The rates of the steps that happen once for each user. */
const onceRates: Record<string, number> = {}

/** Runs `work` once for each user, and records its rate. `slot` is below `inFlight`, and has one call at a time. */
async function forEachUser<T>(what: string, work: (user: number, slot: number) => Promise<T>): Promise<T[]> {
  const results: T[] = []
  const startMs = nowMs()
  let next = 0
  await Promise.all(
    Array.from({ length: inFlight }, async (_, slot) => {
      for (let user = next++; user < plan.users; user = next++) results[user] = await work(user, slot)
    }),
  )
  onceRates[what] = rounded((1000 * plan.users) / (nowMs() - startMs))
  say(`${what}: ${onceRates[what]} a second`)
  return results
}

async function addUsers(directory: string): Promise<SigningKey[]> {
  const store = await connect({ dir: directory })
  stopAtEnd(() => store.close())
  const { groups, users } = store.access
  for (let group = 0; group < plan.groups; group++) {
    await groups.add(`group${group}`)
    await groups.change(`group${group}`, { grants: [{ level: 'read', place: bucketPath.slice(1) }] })
  }
  return forEachUser('users added', (user) => users.add(`user${user}`, { groups: [`group${user % plan.groups}`] }))
}

async function assumeRole(gateway: S3Access, key: SigningKey): Promise<SigningKey> {
  const query = queryOf({ Action: 'AssumeRole', Version: '2011-06-15', RoleSessionName: 'bench' })
  const answer = await new Client(gateway, new Signer(key, 'sts')).call('GET', `/?${query}`)
  const field = (name: string): string => elements(answer, name)[0] ?? ''
  return {
    accessKeyId: field('AccessKeyId'),
    secretAccessKey: field('SecretAccessKey'),
    sessionToken: field('SessionToken'),
  }
}

await runInScratch(tmpdir(), async (scratch) => {
  const gateway = gatewayOfUp(await startUp(scratch, 3, { isSecure: true }))
  const client = new Client(gateway)
  await client.makeBucket()
  const objects = await client.fill('objects', objectCount, objectBytes, inFlight)
  const keys = await addUsers(scratch)
  const temporaryKeys = await forEachUser('temporary keys issued', (user) =>
    assumeRole(gateway, keys[user] as SigningKey),
  )
  const plain = keys.map((key) => new Signer(key))
  const temporary = temporaryKeys.map((key) => new Signer(key))
  const cases = Object.entries({
    'one plain key': plain.slice(0, 1),
    'one temporary key': temporary.slice(0, 1),
    'all plain keys': plain,
    'all temporary keys': temporary,
  }).map(([name, signers]) => ({ name, signers, rounds: [] as Round[] }))

  const get = (connection: Connection, signers: readonly Signer[], number: number): Promise<string> => {
    const { path, payload } = objects[number % objectCount] as StoredObject
    connection.signer = signers[number % signers.length] as Signer
    return connection.get(path, payload)
  }
  let next = 0
  const measure = async (signers: readonly Signer[], seconds: number): Promise<Round> => {
    const gatewayCpu = (): number => cpuSeconds(gateway.pids['gateway'] as number)
    const [first, cpuBefore] = [next, gatewayCpu()]
    const loop = { inFlight, seconds, warmSeconds: 0.5, bytes: objectBytes }
    const { perSecond } = await loopOver(client, loop, (connection) => get(connection, signers, next++))
    return { perSecond, gatewayCpuMs: (1000 * (gatewayCpu() - cpuBefore)) / (next - first) }
  }

  await measure(plain.slice(0, 1), 2 * plan.seconds)
  for (const [name, signers] of Object.entries({ plain, temporary })) {
    await client.connected(inFlight, (connections) =>
      forEachUser(`first gets with ${name} keys`, (user, slot) => get(connections[slot] as Connection, signers, user)),
    )
  }
  for (let round = 0; round < plan.rounds; round++) {
    for (const { signers, rounds } of round % 2 === 0 ? cases : cases.toReversed()) {
      rounds.push(await measure(signers, plan.seconds))
    }
  }

  const medianOf = (rounds: readonly Round[], figure: keyof Round): number => median(rounds.map((one) => one[figure]))
  const baseRate = medianOf(cases[0]?.rounds ?? [], 'perSecond')
  const rows = cases.map(({ name, rounds }) => {
    const rate = medianOf(rounds, 'perSecond')
    return [
      name,
      ...[rounded(rate), rounded(rate / baseRate, 2), rounded(medianOf(rounds, 'gatewayCpuMs'), 3)].map(String),
    ]
  })
  const header = ['SIGNED WITH', 'GETS/S', 'OF ONE PLAIN KEY', 'GATEWAY CPU MS/GET']
  process.stdout.write(`${table(header, rows, header.slice(1))}\n`)
  const runs = cases.map(({ name, rounds }) => ({ name, rounds }))
  say(`results in ${writeResults('identity', { ...circumstances(), plan, onceRates, runs })}`)
})
