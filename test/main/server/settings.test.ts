/** The options, addresses and presets of `holdfast server`. */

import { writeFileSync } from 'node:fs'
import type { NetworkInterfaceInfo } from 'node:os'
import { resolve } from 'node:path'
import { expect } from 'chai'
import { loadConfig } from '../../../src/config/load.ts'
import { serverOptions } from '../../../src/config/options/server.ts'
import { addressesOf, choosePlace, ownAddresses } from '../../../src/main/server/addresses.ts'
import { countsOf } from '../../../src/main/server/checks/processes.ts'
import { readPresets } from '../../../src/main/server/presets.ts'
import { variablesLeftInShell } from '../../../src/main/server/setup/minio-variables.ts'
import { type ServerSettings, serverSettings } from '../../../src/main/server/settings.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { publicEntry } from '../../../src/main/server/endpoint/published.ts'

function settingsOf(flags: Record<string, unknown>, saved: ServerSettings['saved'] = {}): ServerSettings {
  return serverSettings(loadConfig(serverOptions, { flags: { data: '/d', ...flags }, environment: {} }), saved)
}

describe('the options of holdfast server', () => {
  const { saved } = settingsOf({ init: true, disk: 'a,/b', 's3-tls': 'off', listen: '10.0.0.1' })

  it('are those of the last start if the command has neither --init nor --join', () => {
    expect(settingsOf({}, saved)).to.deep.include({ disks: [resolve('a'), '/b'], s3Tls: false, listen: '10.0.0.1' })
    expect(settingsOf({ 's3-tls': 'on' }, saved)).to.include({ s3Tls: true, listen: '10.0.0.1', start: undefined })
  })

  it('are reset by a complete command, except for the disks', () => {
    expect(settingsOf({ init: true }, saved)).to.deep.include({
      disks: [resolve('a'), '/b'],
      s3Tls: true,
      listen: undefined,
    })
  })

  it("give share links an --s3-name where the machine's address would not work", () => {
    const link = (host: string, flags: object): string => {
      const settings = settingsOf({ 's3-name': '*.nas.example,nas.example', ...flags })
      return publicEntry({ settings, addresses: addressesOf(settings, { host, port: 7400 }, []) }, { name: 'nas' })
        .linkUrl
    }
    expect(link('127.0.0.1', { single: true })).to.equal('https://nas.example:7480')
    expect(link('10.0.0.1', { 'tls-cert': 'c', 'tls-key': 'k' })).to.equal('https://nas.example:7480')
    expect(link('10.0.0.1', {})).to.equal('https://10.0.0.1:7480')
  })

  it('keep a forced number of processes until auto, and refuse one that cannot work', () => {
    const forced = settingsOf({ 'gateway-workers': '4' }).saved
    expect(settingsOf({}, forced).gatewayWorkers).to.equal(4)
    expect(settingsOf({ 'gateway-workers': 'auto' }, forced).gatewayWorkers).to.equal(undefined)
    expect(countsOf(settingsOf({ single: true }, forced), {}).gateway).to.include({ count: 4, isLimit: true })
    expect(() => settingsOf({ single: true, 'storage-processes': '2' })).to.throw(
      '--single runs its nodes in one process',
    )
    for (const bad of ['0', '9', '1.5', 'many'])
      expect(() => settingsOf({ 'storage-processes': bad })).to.throw('from 1 to 8')
  })

  it('choose the storage processes, unless the server may share its host with another', () => {
    const storageOf = (flags: object) =>
      countsOf(settingsOf({ init: true, disk: 'a,b,c,d', ...flags }), { HOLDFAST_CORES: '64' }).storage
    expect(storageOf({}).reason).to.match(/^one for /)
    for (const shared of [{ port: '7400' }, { advertise: '127.0.0.1' }, { listen: 'localhost' }]) {
      expect(storageOf(shared).count).to.equal(1)
      expect(storageOf(shared).reason).to.include('--storage-processes')
      expect(storageOf({ ...shared, 'storage-processes': 'auto' }).reason).to.match(/^one for /)
    }
  })

  it('are kept by a --join that only says where the cluster is', () => {
    expect(settingsOf({ join: 'm1' }, saved)).to.include({ s3Tls: false, listen: '10.0.0.1' })
    expect(settingsOf({ join: 'm1', advertise: 'm2' }, saved)).to.include({ s3Tls: false, listen: undefined })
    expect(settingsOf({ join: 'm1', 'token-file': 't', disk: 'a' }, saved)).to.include({ s3Tls: true })
  })

  it('are not taken from the variables that Kubernetes sets for a service', () => {
    const environment = { HOLDFAST_PORT: 'tcp://10.96.0.5:7480', HOLDFAST_S3_PORT: '9000' }
    const settings = serverSettings(loadConfig(serverOptions, { flags: {}, environment }), { name: 'a' })
    expect(settings).to.include({ port: undefined, s3Port: 9000 })
  })

  for (const [flags, cause] of [
    [{ init: true, join: 'm1' }, '--init and --join exclude each other'],
    [{ listen: '10.0.0.1:7400' }, 'ports are set with --port'],
    [{ advertise: '0.0.0.0' }, 'wildcard'],
    [{ machine: 'my machine' }, 'is not a machine name'],
    [{ disk: '/a,/a/' }, 'named twice'],
    [{ 'tls-cert': 'web.pem' }, 'both --tls-cert and --tls-key'],
    [{ join: 'https://m1' }, 'is not HOST or HOST:PORT'],
  ] as const) {
    it(`refuse ${JSON.stringify(flags)}`, () => expect(() => settingsOf(flags)).to.throw(cause))
  }
})

describe('the addresses of holdfast server', () => {
  it('demands --advertise if the machine has several addresses (server rule 11)', async () => {
    const several = ['10.0.0.1', '192.168.0.1']
    const failure = await choosePlace(settingsOf({ init: true }), several).catch((error: Error) => error.message)
    expect(failure).to.include('10.0.0.1, 192.168.0.1').and.include('--advertise')
    expect(await choosePlace(settingsOf({ init: true }), ['10.0.0.1'])).to.eql({ host: '10.0.0.1', port: 7400 })
    expect(await choosePlace(settingsOf({ init: true, listen: '10.0.0.1' }), several)).to.include({ host: '10.0.0.1' })
    expect(await choosePlace(settingsOf({ join: '127.0.0.1' }), several)).to.include({ host: '127.0.0.1' })
  })

  it("ignores loopback, link-local addresses and Docker's bridge", () => {
    const at = (address: string, internal = false): NetworkInterfaceInfo =>
      ({ address, internal, family: address.includes(':') ? 'IPv6' : 'IPv4' }) as NetworkInterfaceInfo
    const others = { lo: [at('127.0.0.1', true)], docker0: [at('172.17.0.1')] }
    expect(ownAddresses({ ...others, eth0: [at('10.0.0.1'), at('fd00::1'), at('fe80::1')] })).to.eql(['10.0.0.1'])
    expect(ownAddresses({ ...others, eth0: [at('fd00::1'), at('fe80::1')] })).to.eql(['fd00::1'])
  })

  it('keeps the nodes of a single process on loopback, whatever S3 listens on', async () => {
    for (const flags of [{}, { listen: '10.0.0.1' }, { advertise: 's3.example' }]) {
      const settings = settingsOf({ init: true, single: true, ...flags })
      const addresses = addressesOf(settings, await choosePlace(settings, ['10.0.0.1']), ['10.0.0.1'])
      expect(addresses).to.include({ host: '127.0.0.1', nodeListen: '127.0.0.1', webListen: flags.listen ?? '0.0.0.0' })
      expect(addresses.webNames).to.include.members(['10.0.0.1', ...Object.values(flags)])
    }
  })
})

describe('the presets of holdfast server', () => {
  const path = temporaryDirectory()
  const id = { HOLDFAST_ROOT_ACCESS_KEY: 'admin' }

  it('have no default key', () => {
    expect(readPresets({ HOLDFAST_ROOT_SECRET_KEY: '' })).to.eql({ rootKey: undefined, buckets: [], warnings: [] })
  })

  it('are read from files as editors save them', () => {
    writeFileSync(path('secret'), '\uFEFFa-secret-of-enough-length\r\n')
    const presets = readPresets({
      ...id,
      HOLDFAST_ROOT_SECRET_KEY_FILE: path('secret'),
      HOLDFAST_BUCKETS: 'one, two,one,',
    })
    const rootKey = { accessKeyId: 'admin', secretAccessKey: 'a-secret-of-enough-length' }
    expect(presets).to.eql({ rootKey, buckets: ['one', 'two'], warnings: [] })
  })

  it("take MinIO's variables unless ours are set, and prefer a file that exists", () => {
    const minio = { MINIO_ROOT_USER: 'abc', MINIO_ROOT_PASSWORD: 'a b c d ', MINIO_ROOT_PASSWORD_FILE: path('minio') }
    expect(readPresets(minio).rootKey).to.eql({ accessKeyId: 'abc', secretAccessKey: 'a b c d ' })
    writeFileSync(path('minio'), 'from a file\n')
    expect(readPresets(minio).rootKey?.secretAccessKey).to.equal('from a file')
    const own = readPresets({ ...minio, ...id, HOLDFAST_ROOT_SECRET_KEY: 'eight$88' })
    expect([own.rootKey?.accessKeyId, own.isMinioKey]).to.eql(['admin', undefined])
  })

  it('give a new cluster no key that MinIO would refuse', () => {
    const minio = { MINIO_ROOT_USER: 'minioadmin', MINIO_ROOT_PASSWORD: 'minioadmin', MINIO_API_ROOT_ACCESS: 'off' }
    expect(readPresets(minio)).to.include({ rootKey: undefined, forbidsMinioKey: true })
    expect(readPresets(minio, false).warnings.join()).to.include('revoke it')
  })

  it('are named if systemd would start the server without them', () => {
    const warnings = variablesLeftInShell({ MINIO_ROOT_USER: 'abc', MINIO_API_CORS_ALLOW_ORIGIN: 'https://a.example' })
    expect(warnings.join()).to.include('does not get MINIO_API_CORS_ALLOW_ORIGIN:')
  })

  it('let faulty variables of MinIO stop only the creation of a cluster', () => {
    expect(() => readPresets({ MINIO_ROOT_USER: 'abc' })).to.throw('set both MINIO_ROOT_USER')
    expect(readPresets({ MINIO_ROOT_USER: 'abc' }, false).warnings[0]).to.include('are ignored')
  })

  it('refuse half a key, and a value that is given twice', () => {
    expect(() => readPresets(id)).to.throw('set both')
    expect(() => readPresets({ ...id, HOLDFAST_ROOT_ACCESS_KEY_FILE: path('id') })).to.throw('are both set')
  })
})
