/** Starts `holdfast server` and MinIO in the same layout, each with its default settings. */

import { randomBytes } from 'node:crypto'
import { cpSync, mkdirSync, readFileSync } from 'node:fs'
import { basename, delimiter, dirname, join } from 'node:path'
import { connect } from '../../src/main/index.ts'
import { readClusterFile } from '../../src/main/local/cluster-file.ts'
import { pause } from '../lib/figures.ts'
import { stopAtEnd } from '../lib/processes.ts'
import { commandLineOf, familyCpuOf, familyOf } from '../lib/usage.ts'
import { Daemons } from '../peers/daemons.ts'
import { minioEnv } from '../peers/minio.ts'
import type { S3Access, S3Store } from '../peers/s3-store.ts'
import { bucketPath, Client } from '../s3/client.ts'
import { addHost, type Host, on } from './hosts.ts'

export const layouts = ['one', 'three'] as const
export type Layout = (typeof layouts)[number]

export interface Build {
  /** Its `bin/holdfast`. */
  readonly bin: string
  /** The Node.js that runs it. */
  readonly node: string
}

export interface ComparedStore extends S3Store {
  /** Makes the bucket's new objects use 4+2. MinIO does that for the storage class REDUCED_REDUNDANCY, and lacks this. */
  readonly code?: (bucket: string) => Promise<{ untilCoded(): Promise<void> }>
}

interface Machine extends Host {
  readonly data: string
  readonly disks: readonly string[]
}

const key = { accessKeyId: 'like-for-like', secretAccessKey: randomBytes(16).toString('hex') }

function machinesOf(layout: Layout, directory: string): [Machine, ...Machine[]] {
  const add = (...names: readonly string[]): Machine => {
    const host = addHost()
    const disks = names.map((name) => join(directory, host.name, name))
    for (const disk of disks) mkdirSync(disk, { recursive: true })
    return { ...host, data: join(directory, host.name, 'data'), disks }
  }
  return layout === 'one' ? [add('a')] : [add('a', 'b'), add('a', 'b'), add('a', 'b')]
}

/** Such as `meta 41`, so that the results show which process used the CPU. */
function nameOf(pid: number): string {
  const words = commandLineOf(pid).split('\0')
  const command = words.slice(1).find((word) => /^[a-z][a-z3]+$/.test(word))
  return `${command ?? basename(words[0] ?? '')} ${pid}`
}

export const cpuOfStore = ({ pids }: S3Store): number => familyCpuOf(Object.values(pids))

/** Resolves when every endpoint has stored an object. */
async function serving(daemons: Daemons, machines: readonly Machine[], access: S3Access): Promise<S3Store> {
  const client = new Client(access)
  await daemons.until('the bucket exists', () => client.call('PUT', bucketPath))
  for (const endpoint of access.endpoints) {
    await daemons.until(`${endpoint} takes puts`, () => client.call('PUT', `${bucketPath}/ready`, '', endpoint))
  }
  return {
    ...access,
    // A server starts and stops processes while it runs.
    get pids() {
      return Object.fromEntries(
        Object.values(daemons.pids)
          .flatMap((root) => familyOf(root).filter((pid) => pid === root || commandLineOf(pid) !== ''))
          .map((pid) => [nameOf(pid), pid]),
      )
    },
    dataDirectories: machines.flatMap(({ data, disks }) => [data, ...disks]),
    stop: () => daemons.stop('SIGTERM'),
  }
}

async function untilAllVote(daemons: Daemons, dir: string, members: number): Promise<void> {
  const store = await connect({ dir })
  await daemons.until('each machine has a voting meta node', async () => {
    const { meta } = await store.admin.status()
    return meta.filter(({ role }) => role === 'leader' || role === 'follower').length === members
  })
  await store.close()
}

async function code(dir: string, bucket: string): Promise<{ untilCoded(): Promise<void> }> {
  const store = await connect({ dir })
  stopAtEnd(() => store.close())
  await store.erasure.set(bucket, '4+2', { afterMs: 0 })
  const untilCoded = async (): Promise<void> => {
    for (; ; await pause(250)) {
      const { pendingBytes, isComplete, buckets } = await store.erasure.status(bucket)
      if (isComplete && pendingBytes === 0 && buckets[0]?.queued === undefined) return
    }
  }
  return { untilCoded }
}

export async function startHoldfast(layout: Layout, directory: string, { bin, node }: Build): Promise<ComparedStore> {
  const machines = machinesOf(layout, directory)
  const [first] = machines
  const daemons = new Daemons(directory, { PATH: [dirname(node), process.env['PATH']].join(delimiter) })
  stopAtEnd(() => daemons.stop('SIGTERM'))
  const root = ['env', `HOLDFAST_ROOT_ACCESS_KEY=${key.accessKeyId}`, `HOLDFAST_ROOT_SECRET_KEY=${key.secretAccessKey}`]
  for (const machine of machines) {
    const { name, address, data, disks } = machine
    const start =
      machine === first
        ? [...root, bin, 'server', '--init']
        : [bin, 'server', '--join', first.address, '--token-file', join(first.data, 'join-token')]
    const place = layout === 'one' ? ['--single', '--s3-tls', 'off'] : ['--advertise', address]
    daemons.start(name, ...on(machine, [...start, ...place, '--data', data, '--disk', ...disks]))
    await daemons.until(`${name} is ready`, async () => readClusterFile(data)?.s3 !== undefined)
  }
  const endpoints = machines.map(({ address }) => `${address}:7480`)
  if (layout === 'one') return await serving(daemons, machines, { ...key, endpoints })
  await untilAllVote(daemons, first.data, machines.length)
  const ca = readFileSync(readClusterFile(first.data)?.security?.ca ?? '', 'utf8')
  const store = await serving(daemons, machines, { ...key, endpoints, ca })
  return Object.assign(store, { code: (bucket: string) => code(first.data, bucket) })
}

/** One self-signed certificate for all machines, in the files that MinIO reads. Resolves with its PEM. */
async function writeCertificate(daemons: Daemons, certs: string, machines: readonly Machine[]): Promise<string> {
  const path = join(certs, 'public.crt')
  mkdirSync(certs)
  await daemons.run('openssl', [
    ...'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=minio -addext'.split(' '),
    `subjectAltName=${machines.map(({ address }) => `IP:${address}`).join()}`,
    '-keyout',
    join(certs, 'private.key'),
    '-out',
    path,
  ])
  cpSync(path, join(certs, 'CAs/public.crt'))
  return readFileSync(path, 'utf8')
}

export async function startMinio(layout: Layout, directory: string): Promise<S3Store> {
  const machines = machinesOf(layout, directory)
  // An empty storage class selects MinIO's default erasure code.
  const daemons = new Daemons(directory, {
    ...minioEnv(key),
    MINIO_STORAGE_CLASS_STANDARD: '',
    MINIO_STORAGE_CLASS_RRS: layout === 'one' ? '' : 'EC:2',
    MINIO_KMS_SECRET_KEY: `bench:${randomBytes(32).toString('base64')}`,
  })
  const certs = join(directory, 'certs')
  const ca = layout === 'one' ? undefined : await writeCertificate(daemons, certs, machines)
  const drives = machines.flatMap(({ address, disks }) =>
    disks.map((disk) => (layout === 'one' ? disk : `https://${address}:9000${disk}`)),
  )
  for (const machine of machines) {
    daemons.start(machine.name, ...on(machine, ['minio', 'server', '--quiet', '--certs-dir', certs, ...drives]))
  }
  return await serving(daemons, machines, { ...key, endpoints: machines.map(({ address }) => `${address}:9000`), ca })
}
