/** The security options of a node, its master key, and the marker of the recorded mode. */

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { loadConfig } from '../../../src/config/load.ts'
import { securityConfig } from '../../../src/config/node-security.ts'
import { metaOptions } from '../../../src/config/options.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { initCertificates, issueNodeFiles } from '../../../src/main/certs/directory.ts'
import { createNodeEnv } from '../../../src/main/compose.ts'
import { listenNode, stopNode } from '../../../src/main/node/listen.ts'
import { rejectForeignFiles } from '../../../src/main/node/disk-directory.ts'
import { type OpenSecurity, openSecurity, type SecuritySetup } from '../../../src/main/node/node-security.ts'
import { securityMarkerName } from '../../../src/main/node/security-marker.ts'
import type { LogFields } from '../../../src/ports/log.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { failureOf } from '../../support/outcomes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

type Flags = Readonly<Record<string, string | undefined>>

const entry = { who: 'anonymous', call: 'Backup', from: '10.0.0.1:4000', result: 'UNAUTHENTICATED' }

describe('security of a node', () => {
  const path = temporaryDirectory()
  const opened: OpenSecurity[] = []
  let events: LogFields[]
  let meta: Flags
  let storage: Flags

  async function open(flags: Flags, setup: Partial<SecuritySetup> = {}): Promise<OpenSecurity> {
    const required = { id: 'n1', listen: '127.0.0.1:0', data: path('a'), peers: 'n1=127.0.0.1:1' }
    const config = securityConfig(loadConfig(metaOptions, { flags: { ...required, ...flags }, environment: {} }))
    const recorded = recordingLog()
    events = recorded.events
    const node = { kind: 'meta', id: 'n1', directories: [path('a')], environment: {}, config, ...setup } as const
    const security = await openSecurity({ clock: createNodeClock(), log: recorded.log }, node)
    opened.push(security)
    return security
  }

  async function refusal(flags: Flags, setup?: Partial<SecuritySetup>): Promise<string> {
    const { code, message } = await failureOf(open(flags, setup))
    expect(code).equal('USAGE')
    return message
  }

  beforeEach(async () => {
    const { masterKey } = await initCertificates(path('certs'))
    const flagsOf = async (role: 'meta' | 'storage'): Promise<Flags> => {
      const { ca, cert, key } = await issueNodeFiles(path('certs'), { role, node: 'n1', hosts: ['localhost'] })
      return { 'tls-ca': ca, 'tls-cert': cert, 'tls-key': key }
    }
    meta = { ...(await flagsOf('meta')), 'master-key-file': masterKey }
    storage = await flagsOf('storage')
    for (const name of ['a', 'b', 'unmounted']) mkdirSync(path(name))
    for (const name of ['a', 'b']) writeFileSync(path(name, 'identity'), '')
  })
  afterEach(() => Promise.all(opened.splice(0).map((security) => security.close())))

  it('is off without a certificate, and required with one', async () => {
    for (const off of [await open({}), await open({ ...meta, security: 'off' })]) {
      expect([off.node.mode(), off.server, off.client, off.node.identity()]).deep.equal([
        'off',
        undefined,
        undefined,
        undefined,
      ])
    }
    const { node, client } = await open(meta)
    expect([node.mode(), client?.allowsPlainText(), node.identity()?.node]).deep.equal(['required', false, 'n1'])
    expect(node.expiresMs()).equal(node.identity()?.notAfterMs)
  })

  it('warns if it is off and the node listens beyond loopback', async () => {
    const warned = async (listen: string, flags: Flags): Promise<boolean> => {
      const transport = await open(flags)
      const { log, events: logged } = recordingLog()
      const env = { ...(await createNodeEnv()), log, transport }
      // No machine has the documentation address 192.0.2.1, so nothing is exposed.
      const ports = await listenNode(
        listen,
        env,
        () => undefined,
        () => undefined,
      ).catch(() => undefined)
      if (ports !== undefined) await stopNode(env, ports, () => Promise.resolve())
      return logged.some(({ event }) => event === 'the node listens beyond loopback without security')
    }
    expect(await warned('192.0.2.1:0', {})).equal(true)
    expect(await warned('192.0.2.1:0', meta)).equal(false)
    expect(await warned('127.0.0.1:0', {})).equal(false)
  })

  it('refuses incomplete options', async () => {
    writeFileSync(path('short'), 'abc\n')
    expect(await refusal({ security: 'on' })).include('is not off, permissive or required')
    expect(await refusal({ security: 'permissive' })).include('needs --tls-ca, --tls-cert and --tls-key')
    expect(await refusal({ ...meta, 'tls-key': undefined })).include('add --tls-key')
    expect(await refusal({ 'metrics-token-file': path('short') })).include('only over TLS')
    expect(await refusal({ ...meta, 'metrics-token-file': path('short') })).include('16 to 1024')
    expect(await refusal({ 'audit-log': path('none', 'audit.log') })).include('cannot be written (ENOENT)')
  })

  it('takes the master key from a file or a variable, and needs it only on a meta node with a certificate', async () => {
    const key = Buffer.from(readFileSync(path('certs', 'master.key'), 'utf8'), 'hex')
    const without = { ...meta, 'master-key-file': undefined }
    expect((await open(meta)).node.masterKey).deep.equal(key)
    for (const encoding of ['hex', 'base64'] as const) {
      const environment = { HOLDFAST_MASTER_KEY: key.toString(encoding) }
      expect((await open({}, { environment })).node.masterKey).deep.equal(key)
      expect((await open(storage, { kind: 'storage', environment })).node.masterKey).equal(undefined)
    }
    expect((await open(without, { kind: 'witness' })).node.masterKey).equal(undefined)
    expect(await refusal(without)).include('needs the master key')
    const malformed = await refusal(without, { environment: { HOLDFAST_MASTER_KEY: 'hunter2' } })
    expect(malformed).include('is malformed').and.not.include('hunter2')
  })

  it('takes no secret from a flag, and does not repeat one (security rule 7)', async () => {
    for (const [flag, file] of [
      ['tls-key', 'meta-n1.key'],
      ['master-key-file', 'master.key'],
    ] as const) {
      const secret = readFileSync(path('certs', file), 'utf8').trim()
      expect(await refusal({ ...meta, [flag]: secret }))
        .include('give the path of a file')
        .and.not.include(secret.slice(30, 60))
    }
  })

  it('enforces the recorded mode at once and after a restart, until the record is removed', async () => {
    const disks = {
      kind: 'storage',
      directories: ['a', 'b', 'unmounted', 'missing'].map((name) => path(name)),
    } as const
    const permissive = { ...storage, security: 'permissive' }
    const { node, server, client } = await open(permissive, disks)
    const seen: unknown[] = []
    server?.onChange(() => seen.push([server.mode(), client?.allowsPlainText()]))
    const storing = node.setRecorded(true)
    expect(seen).deep.equal([['required', false]])
    await storing
    expect([readdirSync(path('unmounted')), existsSync(path('missing'))]).deep.equal([[], false])

    rmSync(path('a', securityMarkerName))
    expect(await refusal({}, disks)).include(`requires TLS (recorded in ${path('b', securityMarkerName)})`)
    expect(await refusal({ ...storage, security: 'off' }, disks)).include('requires TLS')
    const restarted = (await open(permissive, disks)).node
    expect(restarted.mode()).equal('required')
    await restarted.setRecorded(true)
    expect(existsSync(path('a', securityMarkerName))).equal(true)

    await restarted.setRecorded(false)
    expect(restarted.mode()).equal('permissive')
    expect((await open({}, disks)).node.mode()).equal('off')
  })

  it('rejects the recorded mode without a certificate, and does not start again', async () => {
    const { node } = await open({})
    expect((await failureOf(node.setRecorded(true))).message).include('this node has no certificate')
    expect(await refusal({})).include('requires TLS')
  })

  it('goes on if one disk cannot store the marker, and accepts a disk that holds nothing else', async () => {
    mkdirSync(path('a', `${securityMarkerName}.tmp`))
    await (await open(storage, { kind: 'storage', directories: [path('a'), path('b')] })).node.setRecorded(true)
    expect(events.filter(({ level }) => level === 'warn').map((event) => event['path'])).deep.equal([path('a')])
    rmSync(path('b', 'identity'))
    expect(readdirSync(path('b'))).deep.equal([securityMarkerName])
    await rejectForeignFiles(path('b'))
  })

  it('keeps its certificate if the new one lacks an address of the node, and starts with a warning', async () => {
    const reissue = (hosts: readonly string[]): Promise<unknown> =>
      issueNodeFiles(path('certs'), { role: 'meta', node: 'n1', hosts }, { replace: true })
    const security = await open(meta, { addresses: ['localhost:7400', '[::1]:7400'] })
    expect(String(events[0]?.['warning'])).match(/does not name ::1.*cert issue meta n1 --host localhost ::1 --force/)
    for (const [hosts, problem] of [
      [[], 'does not name localhost'],
      [['::1'], 'does not name localhost'],
      [['localhost', '::1', 'other'], undefined],
      [['localhost', 'other'], 'does not name ::1'],
      [['localhost', '::1'], undefined],
    ] as const) {
      const before = security.server?.material()
      await reissue(hosts)
      await security.reload()
      expect(security.server?.material() === before, hosts.join()).equal(problem !== undefined)
      if (problem !== undefined) expect(events.at(-1)?.['reason']).include(problem)
    }
    await reissue([])
    expect(await refusal(meta)).include('names no host')
  })

  it('audits to the data directory, the log or a given file, and by default not in mode off', async () => {
    const placesOf = async (flags: Flags, setup?: Partial<SecuritySetup>): Promise<string[]> => {
      const security = await open(flags, setup)
      security.node.audit.record(entry, false)
      await security.close()
      const files = [path('a', 'audit.log'), path('given')].filter((file) => existsSync(file))
      for (const file of files) {
        expect(JSON.parse(readFileSync(file, 'utf8'))).include(entry)
        rmSync(file)
      }
      return [...files, ...events.map(({ event, call }) => `${event} ${call}`)]
    }
    expect(await placesOf({})).deep.equal([])
    expect(await placesOf(meta)).deep.equal([path('a', 'audit.log')])
    expect(await placesOf({ 'audit-log': path('given') })).deep.equal([path('given')])
    expect(await placesOf({ ...meta, 'audit-log': '-' })).deep.equal(['audit Backup'])
    expect(await placesOf(storage, { kind: 'storage' })).deep.equal(['audit Backup'])
  })
})
