/** Configuration sources, precedence and validation. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { loadConfig } from '../../src/config/load.ts'
import { metaConfig, storageConfig } from '../../src/config/node-config.ts'
import { metaOptions, storageOptions } from '../../src/config/options.ts'
import { parseOption } from '../../src/config/values.ts'

const metaFlags = { id: 'm1', listen: '127.0.0.1:7400', data: '/tmp/m1', peers: 'm1=127.0.0.1:7400' }

describe('config', () => {
  let dir: string

  before(() => {
    dir = mkdtempSync(join(tmpdir(), 'holdfast-config-'))
  })

  after(() => rmSync(dir, { recursive: true, force: true }))

  function file(content: string): string {
    const path = join(dir, 'config.json')
    writeFileSync(path, content)
    return path
  }

  it('lets only the default grace period yield, even if the same value is set', () => {
    const yields = (sources: object) =>
      metaConfig(loadConfig(metaOptions, { flags: metaFlags, environment: {}, ...sources })).gcGraceYields
    expect(yields({})).to.equal(true)
    expect(yields({ flags: { ...metaFlags, 'gc-grace': '15m' } })).to.equal(false)
    expect(yields({ environment: { HOLDFAST_GC_GRACE: '15m' } })).to.equal(false)
    expect(yields({ file: file('{"gcGrace": "15m"}') })).to.equal(false)
  })

  it('takes flags over environment over the file over defaults', () => {
    const path = file(JSON.stringify({ 'gc-grace': '1m', 'suspect-after': 4000, 'raft-tick': '70ms' }))
    const environment = { HOLDFAST_GC_GRACE: '2m', HOLDFAST_SUSPECT_AFTER: '5s' }
    const config = metaConfig(
      loadConfig(metaOptions, { flags: { ...metaFlags, 'gc-grace': '3m' }, environment, file: path }),
    )
    expect(config.gcGraceMs).to.equal(180_000)
    expect(config.health.suspectMs).to.equal(5000)
    expect(config.raft.tickMs).to.equal(70)
    expect(config.health.downMs).to.equal(10_000)
  })

  it('refuses unknown keys with a suggestion', () => {
    const path = file('{"gc-grase": "1m"}')
    expect(() => loadConfig(metaOptions, { flags: metaFlags, environment: {}, file: path })).to.throw(
      'did you mean gc-grace?',
    )
  })

  it('refuses values with an unknown unit or out of range', () => {
    const heartbeat = metaOptions.find((option) => option.name === 'heartbeat')
    if (heartbeat === undefined) throw new Error('no such option')
    for (const value of ['1ms', '2h', 'soon', '5 parsecs', '-1s', '']) {
      expect(() => parseOption(heartbeat, value, 'test'), value).to.throw('heartbeat')
    }
    expect(parseOption(heartbeat, '1.5s', 'test')).to.equal(1500)
  })

  it('names all missing options at once, and how to set them', () => {
    const load = (flags: object) => () => loadConfig(storageOptions, { flags: { ...flags }, environment: {} })
    expect(load({ id: 's1', listen: 'a:1' })).to.throw(
      'disk, meta are missing: give --disk DIR[,DIR] --meta H:P,..., or use HOLDFAST_DISK, HOLDFAST_META or the --config file',
    )
    expect(load({ id: 's1', listen: 'a:1', disk: '/d' })).to.throw(/^meta is missing: give --meta H:P,/)
  })

  it('names the source of an invalid value', () => {
    const flags = { id: 's1', listen: 'a:1', disk: '/d', meta: 'a:1' }
    const load = (more: object, environment = {}, path?: string) =>
      storageConfig(loadConfig(storageOptions, { flags: { ...flags, ...more }, environment, file: path }))
    expect(() => load({ scrub: 'maybe' })).to.throw(/^--scrub: "maybe" is neither on nor off$/)
    expect(() => load({}, { HOLDFAST_SCRUB: 'maybe' })).to.throw(/^HOLDFAST_SCRUB: "maybe"/)
    expect(() => load({}, { HOLDFAST_ZONE: 'No!' })).to.throw(/^HOLDFAST_ZONE: "No!"/)
    expect(() => load({}, {}, file('{"scrub": "maybe"}'))).to.throw(/config\.json: scrub: "maybe"/)
  })

  it('takes the machine from any source, ignores its case, and refuses a bad name', () => {
    const flags = { id: 's1', listen: 'a:1', disk: '/d', meta: 'a:1' }
    const load = (more: object, environment = {}, path?: string): string | undefined =>
      storageConfig(loadConfig(storageOptions, { flags: { ...flags, ...more }, environment, file: path })).machine
    expect(load({})).to.equal(undefined)
    expect(load({}, { HOLDFAST_MACHINE: 'Web-1.example.org' })).to.equal('web-1.example.org')
    expect(load({}, {}, file('{"machine": "box"}'))).to.equal('box')
    for (const machine of ['', 'a b', 'node:s1', 'a'.repeat(254)])
      expect(() => load({ machine })).to.throw(/^--machine/)
  })

  it('requires an advertise address when listening on a wildcard', () => {
    const flags = { id: 's1', listen: '0.0.0.0:7500', disk: '/d', meta: 'a:1' }
    for (const advertise of [undefined, '0.0.0.0:7500', 'a:1,[::]:7500']) {
      const given = { ...flags, advertise }
      expect(() => storageConfig(loadConfig(storageOptions, { flags: given, environment: {} }))).to.throw('wildcard')
    }
    const config = storageConfig(
      loadConfig(storageOptions, { flags: { ...flags, advertise: 'a:1,b:2' }, environment: {} }),
    )
    expect(config.advertise).to.deep.equal(['a:1', 'b:2'])
    expect(config.extentBytes).to.equal(256 * 1024 * 1024)
    expect(config.scrub).to.deep.equal({
      on: true,
      periodBytes: 4e12,
      periodMs: 604_800_000,
      rateMin: 1 << 20,
      rateMax: 128 << 20,
    })
    const scrub = { ...flags, listen: 'a:1', scrub: 'off', 'scrub-rate-min': '2MiB', 'scrub-rate-max': '1MiB' }
    expect(() => storageConfig(loadConfig(storageOptions, { flags: scrub, environment: {} }))).to.throw(
      'scrub-rate-max',
    )
    expect(config.compaction).to.deep.equal({ liveRatio: 0.5, bytesPerSecond: 64 * 1024 * 1024, idleMs: 300_000 })
  })

  it('requires the node itself among the peers, and no duplicates', () => {
    const load = (peers: string) =>
      metaConfig(loadConfig(metaOptions, { flags: { ...metaFlags, peers }, environment: {} }))
    expect(() => load('m2=127.0.0.1:7401')).to.throw('is not in the list')
    expect(() => load('m1=127.0.0.1:7400,m1=127.0.0.1:7401')).to.throw('twice')
    expect(() => load('m1')).to.throw('id=host:port')
  })

  it('accepts the options of a meta node for a witness, and knows which ones apply', () => {
    const path = file('{"gc-grace": "1m", "reserve": "1GiB"}')
    const values = loadConfig(metaOptions, { flags: metaFlags, environment: {}, file: path })
    expect(metaConfig(values)).to.deep.include({ witness: false, reserveBytes: 1024 ** 3 })
    expect(metaConfig(values, true)).to.deep.include({ witness: true, reserveBytes: 1024 ** 3 })
    const leader = metaOptions.filter((option) => option.leader === true).map((option) => option.name)
    expect(leader).to.include.members(['gc-grace', 'repair-copies-max']).and.not.include('raft-tick')
  })

  it('refuses Raft times that cannot work', () => {
    const load = (flags: Record<string, string>) =>
      metaConfig(loadConfig(metaOptions, { flags: { ...metaFlags, ...flags }, environment: {} })).raft
    expect(load({})).to.deep.equal({
      tickMs: 25,
      heartbeatTicks: 2,
      electionTicks: 10,
      electionSpreadTicks: 6,
      leaseReads: false,
    })
    expect(load({ 'raft-lease-reads': 'on' }).leaseReads).to.equal(true)
    expect(() => load({ 'raft-lease-reads': 'maybe' })).to.throw('neither on nor off')
    expect(() => load({ 'raft-heartbeat-ticks': '10' })).to.throw('--raft-election-ticks')
    expect(() => load({ 'raft-tick': '1ms' })).to.throw('out of bounds')
  })

  it('accepts empty disks only by a flag, because a file or variable would persist across starts', () => {
    const given = { id: 's1', listen: '127.0.0.1:7410', disk: '/d', meta: '127.0.0.1:7400' }
    const load = (flags: Record<string, string>, environment: Record<string, string>, written: object) =>
      storageConfig(
        loadConfig(storageOptions, { flags: { ...given, ...flags }, environment, file: file(JSON.stringify(written)) }),
      ).acceptsEmpty
    const accept = { 'empty-disk': 'accept' }
    expect(load(accept, {}, {})).to.equal(true)
    expect(load({}, {}, { 'empty-disk': 'refuse' })).to.equal(false)
    expect(() => load({}, {}, accept)).to.throw(/empty-disk: .*start the node once with --empty-disk accept/)
    expect(() => load({}, { HOLDFAST_EMPTY_DISK: 'accept' }, {})).to.throw('HOLDFAST_EMPTY_DISK')
  })

  it('reads files written on Windows', () => {
    const path = file('\uFEFF{\r\n  "reserve": "1GiB"\r\n}\r\n')
    const environment = { HOLDFAST_DATA: '/data\r', HOLDFAST_GC_GRACE: '3m\r' }
    const { data: _, ...flags } = metaFlags
    const config = metaConfig(loadConfig(metaOptions, { flags, environment, file: path }))
    expect(config).to.include({ dataDir: '/data', gcGraceMs: 180_000, reserveBytes: 1024 ** 3 })
  })

  it('refuses a file that is not one JSON object', () => {
    for (const content of ['[]', 'nope', '1']) {
      expect(
        () => loadConfig(metaOptions, { flags: metaFlags, environment: {}, file: file(content) }),
        content,
      ).to.throw('JSON')
    }
  })
})
