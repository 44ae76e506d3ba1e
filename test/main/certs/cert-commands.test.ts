/** `holdfast cert`, and the CA rotation of docs/operating/processes.md under running servers. */

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { copyFile } from 'node:fs/promises'
import { expect } from 'chai'
import { createGrpcClient } from '../../../src/drivers/grpc/client.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { loadMaterial } from '../../../src/drivers/tls/material.ts'
import { addCertCommands } from '../../../src/main/certs/cert-commands.ts'
import { issueNodeFiles, nodeFiles } from '../../../src/main/certs/directory.ts'
import { createNodeEnv } from '../../../src/main/compose.ts'
import { listenNode, stopNode } from '../../../src/main/node/listen.ts'
import { openSecurity } from '../../../src/main/node/node-security.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { commandTree } from '../../../tools/reference.ts'
import { bytesMethod } from '../../drivers/grpc/kit.ts'
import { jsonOf, runHoldfast, type Said } from '../../support/command-line.ts'
import { silentLog } from '../../support/fakes/sinks.ts'
import { wordsOf } from '../../support/hints/mentions.ts'
import { Parser } from '../../support/hints/parser.ts'
import { codeOf } from '../../support/outcomes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe('holdfast cert', () => {
  const path = temporaryDirectory()

  /** `@name` is a path in the test's directory. */
  function cert(line: string, store?: unknown): Promise<Said> {
    const args = line.split(' ').map((word) => (word.startsWith('@') ? path(word.slice(1)) : word))
    return runHoldfast(['cert', ...args], { connect: () => Promise.resolve(store as Store) }, addCertCommands)
  }

  const contentOf = (directory: string): Record<string, string> =>
    Object.fromEntries(readdirSync(path(directory)).map((name) => [name, readFileSync(path(directory, name), 'utf8')]))

  it('creates key files with mode 0600 in directories with mode 0700, and prints no secret (security rule 7)', async () => {
    const said = [await cert('init --dir @ca'), await cert('issue meta m1 --dir @ca --host m1 --out @m1')]
    const modeOf = (...names: string[]): string => (statSync(path(...names)).mode & 0o777).toString(8)
    expect(readdirSync(path('ca'))).members(['ca.key', 'ca.pem', 'master.key', 'issued-meta-m1.pem'])
    expect(readdirSync(path('m1'))).members(['ca.pem', 'meta-m1.key', 'meta-m1.pem'])
    expect([modeOf('ca'), modeOf('m1')]).deep.equal(['700', '700'])
    for (const key of ['ca/ca.key', 'ca/master.key', 'm1/meta-m1.key']) {
      expect(modeOf(key), key).equal('600')
      expect(JSON.stringify(said)).not.include(readFileSync(path(key), 'utf8').slice(30, 60))
    }
  })

  it('overwrites a certificate only with --force, and never a CA', async () => {
    await cert('init --dir @ca --cluster prod')
    await cert('init --dir @other')
    await issueNodeFiles(path('ca'), { role: 'storage', node: 's1', hosts: ['s1.example.com', '::1'] })
    const before = [contentOf('ca'), contentOf('other')]
    for (const line of [
      'init --dir @ca',
      'init --dir @ca --rotate @ca',
      'issue storage s1 --dir @ca --host s1',
      'issue storage s1 --dir @ca --host s1 --out @other --force',
    ]) {
      expect((await cert(line)).code, line).equal(4)
    }
    expect([contentOf('ca'), contentOf('other')]).deep.equal(before)
    const startMs = Date.now()
    const renewed = await jsonOf(cert('issue storage s1 --dir @ca --force --json'))
    const files = nodeFiles(path('ca'), 'storage', 's1')
    expect(renewed).deep.include({ ...files, cluster: 'prod', hosts: ['s1.example.com', '0:0:0:0:0:0:0:1'] })
    // A revocation just before the command must not cover the new certificate.
    expect((await loadMaterial(files)).own?.identity.notBeforeMs).at.least(startMs)
  })

  it('keeps the hosts at a renewal, wherever the last certificate went, also after a rotation', async () => {
    await cert('init --dir @ca')
    await cert('issue meta m1 --dir @ca --host old.example.com')
    await cert('issue meta m1 --dir @ca --host 10.0.0.1 m1 --out @machine1')
    await cert('issue meta m1 --dir @ca --no-host --out @laptop')
    await cert('init --dir @new --rotate @ca')
    for (const place of ['@ca --force', '@ca --out @laptop --force', '@new --out @elsewhere']) {
      const { hosts } = await jsonOf(cert(`issue meta m1 --json --dir ${place}`))
      expect(hosts, place).deep.equal(['10.0.0.1', 'm1'])
    }
  })

  it('issues a certificate without hosts only for a client', async () => {
    await cert('init --dir @ca')
    const atTerminal = { connect: () => Promise.reject(new Error('offline')), promptSecret: () => Promise.resolve('') }
    for (const { code, err } of [
      await cert('issue meta m1 --dir @ca --force'),
      await cert('issue gateway g1 --dir @ca --force'),
      await cert('issue storage s1 --dir @ca'),
      await runHoldfast(['cert', 'issue', 'meta', 'm1', '--dir', path('ca')], atTerminal, addCertCommands),
    ]) {
      expect(code).equal(2)
      expect(err).include('give --host')
    }
    expect(readdirSync(path('ca'))).length(3)
    expect(await cert('issue meta admin --dir @ca --no-host')).include({ code: 0, err: '' })
    // Scripts that are older than --no-host keep working.
    expect((await cert('issue meta backup --dir @ca')).err).include('serves only a client')
  })

  it('prints options that the command of each role accepts', async () => {
    await cert('init --dir @ca')
    const parser = new Parser(await commandTree())
    for (const [command, request] of Object.entries({
      meta: 'meta m1 --host a',
      storage: 'storage s1 --host a',
      s3: 'gateway g1 --host a',
      replicator: 'gateway r1 --no-host',
    })) {
      const options = (await cert(`issue ${request} --dir @ca`)).out.trim().split('\n').at(-1)
      expect(options).include('--')
      expect(parser.problemOf({ words: wordsOf(`${command} ${options}`), kind: 'line' })).equal(undefined)
    }
  })

  it('refuses bad arguments in one line, and writes nothing', async () => {
    await cert('init --dir @ca')
    for (const [line, reason] of Object.entries({
      'init --dir @new --cluster Prod/1': 'is not a cluster name',
      'init --dir @new --days 0': 'from 1 to 36500',
      'init --dir @new --rotate @none': 'does not exist',
      'issue meta m1 --dir @new': 'run "holdfast cert init" first',
      'issue witness w1 --dir @ca': 'use meta (also for a witness)',
      'issue meta ../m1 --dir @ca': 'is not a node name',
      'issue meta m1 --dir @ca --host m1:7400': 'without a port',
      'show @ca/ca.key': 'holds no PEM certificate',
    })) {
      const { code, out, err } = await cert(line)
      expect([code, out, err.split('\n').length], line).deep.equal([2, '', 2])
      expect(err).include(reason)
    }
    expect([readdirSync(path()), readdirSync(path('ca')).length]).deep.equal([['ca'], 3])
  })

  it('shows identity, hosts, issuer and expiry, and warns before the expiry', async () => {
    await cert('init --dir @ca --cluster prod')
    const days = (count: number): number => Date.now() + count * 86_400_000
    for (const [node, notAfterMs] of [
      ['s1', days(90)],
      ['s2', days(3)],
      ['s3', days(-1)],
    ] as const) {
      await issueNodeFiles(path('ca'), {
        role: 'storage',
        node,
        hosts: ['10.0.0.1'],
        notBeforeMs: days(-2),
        notAfterMs,
      })
    }
    const one = await cert('show @ca/storage-s1.pem')
    expect(one.out).match(/storage node s1 of cluster prod\n +hosts +10.0.0.1\n +issuer +O=prod, CN=Holdfast CA/)
    expect(one.err).equal('')
    const all = await cert('show --dir @ca --json')
    const { certificates } = JSON.parse(all.out) as { certificates: { kind: string; state: string }[] }
    expect(certificates.map(({ kind, state }) => `${kind} ${state}`).join()).equal(
      'ca valid,node valid,node expiring,node expired',
    )
    expect(all.err).match(/^.*s2.pem expires within 3 days.*\n.*s3.pem expired at.*\n$/)
  })

  it('asks the cluster to revoke the certificates of a node', async () => {
    const revoked: string[] = []
    const revokeCertificate = async (role: string, node: string): Promise<void> => void revoked.push(role, node)
    const admin = { machines: { list: () => Promise.reject(new Error('an older cluster')) } }
    const store = { access: { security: { revokeCertificate } }, admin, close: () => Promise.resolve() }
    expect(await jsonOf(cert('revoke storage s3 --json', store))).include({ node: 's3', revoked: true })
    expect((await cert('revoke disk s3', store)).code).equal(2)
    expect(revoked).deep.equal(['storage', 's3'])
  })

  it('rotates the CA under running servers, which accept each other after every step', async () => {
    const method = bytesMethod('/holdfast.v1.Raft/Hello', 'unary')
    async function startNode(id: string) {
      await issueNodeFiles(path('old'), { role: 'meta', node: id, hosts: ['127.0.0.1'] }, { out: path(id) })
      const files = { masterKeyFile: path('old', 'master.key'), metricsTokenFile: undefined, auditLog: '-' }
      const config = {
        mode: 'required',
        tls: nodeFiles(path(id), 'meta', id),
        ...files,
        auditData: false,
        warnings: [],
      } as const
      const setup = { kind: 'meta', id, directories: [], config, environment: {} } as const
      const transport = await openSecurity({ clock: createNodeClock(), log: silentLog }, setup)
      const env = { ...(await createNodeEnv({ level: 'error', clientSecurity: transport.client })), transport }
      const ports = await listenNode(
        '127.0.0.1:0',
        env,
        (server) => server.unary(method, async (_request, { tls }) => Buffer.from(tls?.node?.node ?? 'nobody')),
        () => undefined,
      )
      return { id, env, ports, transport }
    }
    await cert('init --dir @old')
    const nodes = [await startNode('m1'), await startNode('m2')]
    const stale = nodes[0]?.transport.client?.material()

    /** Each node calls each node, on a new connection and optionally on its open one. */
    async function checkCalls(usesOpen: boolean): Promise<void> {
      for (const { id, env, transport } of nodes) {
        const fresh = createGrpcClient({ log: silentLog, security: transport.client })
        try {
          const clients = usesOpen ? [env.net, fresh] : [fresh]
          for (const [net, { ports }] of clients.flatMap((one) => nodes.map((to) => [one, to] as const))) {
            const caller = await net.call(ports.address, method, new Uint8Array(), { timeoutMs: 30_000 })
            expect(Buffer.from(caller).toString()).equal(id)
          }
        } finally {
          await fresh.close()
        }
      }
    }

    try {
      await checkCalls(true)
      await jsonOf(cert('init --dir @new --rotate @old --json'))
      expect(contentOf('new')['master.key']).equal(contentOf('old')['master.key'])
      const dropOld = (id: string): Promise<void> => copyFile(path('new', 'ca-new.pem'), path(id, 'ca.pem'))
      for (const step of [
        (id: string) => copyFile(path('new', 'ca.pem'), path(id, 'ca.pem')),
        (id: string) => jsonOf(cert(`issue meta ${id} --dir @new --out @${id} --force --json`)),
        dropOld,
      ]) {
        for (const { id, transport } of nodes) {
          await step(id)
          await transport.reload()
          // Dropping the old CA closes the connections that were made under it.
          await checkCalls(step !== dropOld)
        }
      }
      const material = { ca: contentOf('new')['ca.pem'], own: stale?.own }
      const old = createGrpcClient({
        log: silentLog,
        security: { material: () => material, allowsPlainText: () => false },
      })
      const code = await codeOf(
        old.call(nodes[1]?.ports.address ?? '', method, new Uint8Array(), { timeoutMs: 30_000 }),
      )
      await old.close()
      expect(code).equal('UNAUTHENTICATED')
    } finally {
      await Promise.all(nodes.map(({ env, ports }) => stopNode(env, ports, () => Promise.resolve())))
    }
  })
})
