/** Permissions on a real cluster in mode `required`: two meta nodes, a witness and three storage nodes. */

import { randomBytes } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { createGrpcClient } from '../../../src/drivers/grpc/client.ts'
import { issueCertificate } from '../../../src/drivers/tls/issue.ts'
import { loadMaterial } from '../../../src/drivers/tls/material.ts'
import type { TlsMaterial } from '../../../src/drivers/tls/types.ts'
import { nodeFiles, readAuthority } from '../../../src/main/certs/directory.ts'
import { createNodeEnv } from '../../../src/main/compose.ts'
import type { Store } from '../../../src/main/index.ts'
import { limits } from '../../../src/model/limits.ts'
import type { CertificateRole, Credentials } from '../../../src/model/access/security.ts'
import type { NetClient } from '../../../src/ports/net.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { metaCalls, metaMethods } from '../../../src/wire/methods.ts'
import { testAuthority, type TestRequest } from '../../support/certificates.ts'
import { TestCluster } from '../../support/cluster.ts'
import { runInside } from '../../support/commands.ts'
import { silentLog } from '../../support/fakes/sinks.ts'
import { codeOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import {
  type AnyMethod,
  type CallerKind,
  callerKinds,
  isOfStorageNode,
  matrix,
  nodes,
  refusalOf,
  rpcs,
  users,
} from '../../meta/access/matrix.ts'

const timeoutMs = 20_000
/** The node id in the certificates of the callers. It is no member of the cluster. */
const outsider = 'x1'
/** Answers that only a handler gives. */
const handled = new Set(['none', 'INVALID_ARGUMENT', 'NOT_FOUND', 'CHANGED', 'CONDITION_FAILED', 'WRONG_CLUSTER'])

/** The code of the first answer to a request; `none` if it is no error. */
function ask(net: NetClient, address: string, method: AnyMethod, request: object): Promise<string> {
  if (method.kind === 'unary') return codeOf(net.call(address, method, request, { timeoutMs }))
  const stream = net.open(address, method)
  const answer = new Promise<string>((resolve) => {
    stream.onMessage((message) => {
      const { error, failure } = message as Partial<Record<'error' | 'failure', { code: string } | null>>
      resolve((error ?? failure)?.code ?? 'none')
    })
    stream.onClose((error) => resolve(error?.code ?? 'none'))
  })
  stream.send(request)
  return answer.finally(() => stream.destroy())
}

describe('real processes: permissions', function () {
  // The matrix alone makes calls for a minute, and longer beside other tests.
  this.timeout(600_000)
  let cluster: TestCluster
  let admin: Store
  let trust: TlsMaterial
  const clients: NetClient[] = []

  function dial(material: TlsMaterial | undefined, credentials?: Credentials): NetClient {
    const security = material && { material: () => material, allowsPlainText: () => false, credentials }
    const net = createGrpcClient({ log: silentLog, security })
    clients.push(net)
    return net
  }

  async function addUser(name: string, ...policies: string[]): Promise<Credentials> {
    const { accessKeyId, secretAccessKey } = await admin.access.users.add(name, { policies })
    return { accessKeyId, secretAccessKey }
  }

  async function certified(role: CertificateRole, node: string, validity: TestRequest = {}): Promise<NetClient> {
    const issued = await issueCertificate(await readAuthority(cluster.certificates), {
      role,
      node,
      hosts: [],
      ...validity,
    })
    return dial(await loadMaterial({ ca: trust.ca, ...issued }, { nowMs: validity.notBeforeMs }))
  }

  async function leaderAddress(): Promise<string> {
    return cluster.node(await cluster.leader()).address
  }

  before(async () => {
    cluster = await TestCluster.start({ secure: true, storage: 3, zones: 3, witnesses: ['m3'] })
    admin = await cluster.connect()
    trust = { ca: await readFile(cluster.security.ca ?? '', 'utf8'), own: undefined }
    await cluster.ok(['mb', 'payroll'])
    await admin.put('payroll', 'salaries', randomBytes(1000))
  })

  after(async () => {
    await Promise.all(clients.map((net) => net.close()))
    await admin?.close()
    await cluster?.stop()
  })

  async function everyCaller(): Promise<ReadonlyMap<CallerKind, NetClient>> {
    const callers = new Map<CallerKind, NetClient>()
    const expiresMs = Date.now() + 2_000
    const expiring = await admin.access.keys.add('admin', { expiresMs })
    for (const kind of users) {
      callers.set(kind, dial(trust, await (kind === 'no policy' ? addUser('nobody') : addUser(`the-${kind}`, kind))))
    }
    for (const role of nodes) callers.set(role, await certified(role, outsider))
    const revoked = await admin.access.keys.add('admin')
    await admin.access.keys.revoke(revoked.accessKeyId)
    callers.set('revoked key', dial(trust, revoked)).set('expired key', dial(trust, expiring))
    const { accessKeyId = '' } = cluster.security.credentials ?? {}
    callers.set('wrong key', dial(trust, { accessKeyId, secretAccessKey: revoked.secretAccessKey }))
    const past = { notBeforeMs: Date.now() - 120_000, notAfterMs: Date.now() - 60_000 }
    callers.set('expired certificate', await certified('meta', outsider, past))
    callers.set('revoked certificate', await certified('meta', 'x2'))
    await admin.access.security.revokeCertificate('meta', 'x2')
    // The other CA claims the name of this cluster.
    const { own } = await loadMaterial(nodeFiles(cluster.certificates, 'meta', 'm1'))
    const foreign = await (await testAuthority(own?.identity.cluster)).material('meta', outsider)
    callers.set('wrong CA', dial({ ca: trust.ca, own: foreign.own }))
    await until('the key has expired', () => Date.now() > expiresMs)
    return callers.set('none', dial(trust)).set('plain text', dial(undefined))
  }

  it('answers every RPC for every kind of caller as the matrix says (security rule 1)', async () => {
    const callers = await everyCaller()
    expect([...callers.keys()]).to.have.members([...callerKinds])
    let leader = await leaderAddress()
    const wrong: string[] = []
    for (const [rpc, method] of rpcs) {
      const address = (): string => (isOfStorageNode(rpc) ? cluster.node('s1').address : leader)
      const [body] = Object.entries(metaCalls).find(([, one]) => one === method) ?? []
      for (const [allowed, given] of matrix[rpc] ?? []) {
        const request = typeof given === 'function' ? (given(outsider) as object) : given
        const check = async (kind: CallerKind, net: NetClient, via: AnyMethod, message: object): Promise<void> => {
          // A node closes a connection that it has refused, and a call may be on its way then. On a busy machine, so many
          // TLS handshakes can also time out, or cause an election.
          let code = await until(`an answer to ${rpc} over ${via.path} as ${kind}`, async () => {
            const answer = await ask(net, address(), via, message)
            if (answer === 'NOT_LEADER') leader = await leaderAddress()
            return answer !== 'UNAVAILABLE' && answer !== 'NOT_LEADER' && answer
          })
          // The handler of Attach refuses a registration without a version.
          if (rpc === 'NodeControl/Attach' && code === 'INCOMPATIBLE_VERSION') code = 'none'
          const isRight = allowed.includes(kind) ? handled.has(code) : code === refusalOf(rpc, kind)
          if (!isRight) wrong.push(`${rpc} ${JSON.stringify(request)} over ${via.path} as ${kind}: ${code}`)
        }
        const checks = [...callers].flatMap(([kind, net]) => [
          check(kind, net, method, request),
          ...(body === undefined ? [] : [check(kind, net, metaMethods.session, { call: 1, [body]: request })]),
        ])
        await Promise.all(checks)
      }
    }
    expect(wrong, wrong.join('\n')).to.deep.equal([])
  })

  it('accepts a new key at once on the follower, and never refuses a key on the witness', async () => {
    const follower = cluster.node((await cluster.leader()) === 'm1' ? 'm2' : 'm1').address
    const open = { bucket: 'payroll', key: 'salaries' }
    const credentials = await addUser('newcomer', 'readonly')
    const net = dial(trust, credentials)
    expect(await ask(net, follower, metaCalls.openObject, open)).to.equal('none')
    expect(await ask(net, cluster.node('m3').address, metaCalls.openObject, open)).to.equal('NOT_LEADER')
    await admin.access.keys.revoke(credentials.accessKeyId)
    await until(
      'the follower refuses',
      async () => (await ask(net, follower, metaCalls.openObject, open)) === 'UNAUTHENTICATED',
    )
  })

  it('shows an operator no bucket or key in any reply that it may get (security rule 4)', async () => {
    const net = dial(trust, await addUser('olga', 'operator'))
    const leader = await leaderAddress()
    const { first } = await dial(trust, cluster.security.credentials).call(
      leader,
      metaCalls.openObject,
      { bucket: 'payroll', key: 'salaries', withChunks: true },
      { timeoutMs },
    )
    const requests: Readonly<Record<string, object>> = {
      'Meta/WhyChunk': { id: first?.chunks[0]?.id },
      'Meta/CheckChunks': { deep: true },
      'Meta/DirectNode': { node: 's1', action: 'show' },
    }
    const names = ['ListBuckets', 'Status', 'ScrubStatus', 'RepairStatus', 'DeletesStatus', 'Incidents', 'Balance']
    for (const rpc of [...names.map((name) => `Meta/${name}`), ...Object.keys(requests)]) {
      const reply = await net.call(leader, rpcs.get(rpc) as AnyMethod, requests[rpc] ?? {}, { timeoutMs })
      expect(JSON.stringify(reply), rpc).not.to.match(/payroll|salaries/)
    }
  })

  it('keeps healthy replicas that a user reports as corrupt, missing and unreachable (security rule 5)', async () => {
    const leader = await leaderAddress()
    const root = dial(trust, cluster.security.credentials)
    const open = { bucket: 'payroll', key: 'salaries', withChunks: true }
    const chunkNow = async () => (await root.call(leader, metaCalls.openObject, open, { timeoutMs })).first?.chunks[0]
    const chunk = await until('three replicas are current', async () => {
      const found = await chunkNow()
      return found?.replicas.filter(({ state }) => state === 'current').length === 3 && found
    })
    const net = dial(trust, await addUser('mallory'))
    for (const code of ['CORRUPT', 'NOT_FOUND', 'UNAVAILABLE']) {
      for (const { disk } of chunk.replicas) {
        await net.call(leader, metaCalls.reportReplica, { chunk: chunk.id, disk, code }, { timeoutMs })
      }
    }
    // The leader verifies the reports at once, so this check finds whatever they changed.
    const checked = await root.call(leader, metaCalls.checkChunks, { deep: true }, { timeoutMs })
    expect(checked.problems).to.deep.equal([])
    expect((await chunkNow())?.replicas).to.deep.equal(chunk.replicas)
    expect((await cluster.status()).nodes.map(({ health }) => health)).to.deep.equal(['up', 'up', 'up'])
  })

  it('needs no other right than the data actions for put, get, sync and mv', async () => {
    await cluster.ok(['mb', 'work'])
    const run = async (name: string, actions: readonly string[], ...lines: string[][]): Promise<void> => {
      const Condition = { IpAddress: { 'aws:SourceIp': '127.0.0.1' } }
      const Resource = ['arn:aws:s3:::work', 'arn:aws:s3:::work/*']
      await admin.access.policies.put(name, { Statement: { Effect: 'Allow', Action: actions, Resource, Condition } })
      const security = { ...cluster.security, credentials: await addUser(name, name) }
      for (const line of lines) {
        const { code, stderr } = await runInside(line, cluster.meta, '', security)
        expect(code, `${line.join(' ')}: ${stderr}`).to.equal(0)
      }
    }
    const [from, to] = [join(cluster.directory, 'from'), join(cluster.directory, 'to')]
    const [file, copy] = [join(from, 'a'), join(cluster.directory, 'copy')]
    const bytes = randomBytes(300_000)
    await mkdir(from)
    await writeFile(file, bytes)
    const [get, put, list, remove] = ['s3:GetObject', 's3:PutObject', 's3:ListBucket', 's3:DeleteObject']
    await run('puts', [put], ['put', file, 'work/a'])
    await run('gets', [get], ['get', 'work/a', copy])
    await run('moves', [get, put, remove], ['mv', 'work/a', 'work/b'])
    await run('uploads', [list, put], ['sync', from, 'work/tree/'])
    await run('downloads', [list, get], ['sync', 'work/tree/', to])
    await run('removes', [remove], ['rm', 'work/b'])
    expect([await readFile(copy), await readFile(join(to, 'a'))]).to.deep.equal([bytes, bytes])
  })

  it('stages and reads an object of several manifest pages under a prefix grant', async () => {
    const credentials = await addUser('pat')
    await admin.access.grant('pat', 'write', 'payroll/pat/')
    const clientSecurity = { material: () => trust, allowsPlainText: () => false, credentials }
    const env = await createNodeEnv({ level: 'error', clientSecurity })
    const store = createClient(env, { meta: cluster.meta, chunkBytes: limits.blockBytes, reads: 'any' })
    try {
      const bytes = randomBytes((limits.pageChunksMax + 1) * limits.blockBytes)
      await store.put('payroll', 'pat/big', bytes, { replicas: 1 })
      expect(bytes.equals(await (await store.get('payroll', 'pat/big')).bytes())).to.equal(true)
    } finally {
      await store.close()
    }
  })
})
