/** Configuration files in JSON and YAML, environment variables, and the warnings about both. */

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { unknownVariableWarnings } from '../../src/config/environment.ts'
import { loadConfig } from '../../src/config/load.ts'
import { metaConfig, storageConfig } from '../../src/config/node-config.ts'
import { metaOptions, storageOptions } from '../../src/config/options.ts'
import type { ConfigValues } from '../../src/config/values.ts'
import { readClusterFile } from '../../src/main/local/cluster-file.ts'
import { upWarnings } from '../../src/main/local/up-plan.ts'

const required = { id: 's1', listen: 'a', disk: '/d', meta: 'm' }

describe('configuration sources', () => {
  let dir: string

  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), 'holdfast-sources-'))
  })

  afterEach(() => rmSync(dir, { recursive: true, force: true }))

  function loadPath(file: string, flags: object = required): ConfigValues {
    return loadConfig(storageOptions, { flags: { ...flags }, environment: {}, file })
  }

  function load(name: string, content: string | Buffer, flags: object = required): ConfigValues {
    writeFileSync(join(dir, name), content)
    return loadPath(join(dir, name), flags)
  }

  it('reads YAML, and lets each option decide what a scalar means', () => {
    const text = `---
# A storage node.
id: 010
zone: no
listen: 0.0.0.0
advertise: [1e3, "::1"]
disk:
  - /disks/a
  - /disks/b
meta: m1, m2:7401
scrub: no
scrub_period: 1h30m
reserve: &size 10 GB
extentSize: *size
compact-rate: 10M/s
---
`
    const config = storageConfig(load('node.yaml', text, {}))
    expect(config).to.deep.include({
      id: '010',
      zone: 'no',
      listen: '0.0.0.0:7410',
      advertise: ['1e3:7410', '[::1]:7410'],
      disks: ['/disks/a', '/disks/b'],
      meta: ['m1:7400', 'm2:7401'],
      reserveBytes: 1e10,
      extentBytes: 1e10,
    })
    expect(config.scrub).to.include({ on: false, periodMs: 5_400_000 })
    expect(config.compaction.bytesPerSecond).to.equal(10 * 2 ** 20)
  })

  it('takes the port of a meta node as default, and advertises the port that it listens on', () => {
    const flags = { id: 'm1', listen: '0.0.0.0:7500', advertise: 'a', data: '/d', peers: 'm1=a:7500,m2=b' }
    const { advertise, peers } = metaConfig(loadConfig(metaOptions, { flags, environment: {} }))
    expect([advertise, peers[1]?.address]).to.deep.equal([['a:7500'], 'b:7400'])
  })

  it('reads JSON under any name, with its own numbers and booleans', () => {
    for (const name of ['node.json', 'node.conf', 'node.yaml']) {
      const config = storageConfig(load(name, '{"heartbeat": 1e3, "scrub": false, "health-command": "{\\"id\\": 1"}'))
      expect([config.heartbeatMs, config.scrub.on, config.healthCommand]).to.deep.equal([1000, false, '{"id": 1'])
    }
  })

  it('reads UTF-16, byte order marks and all line ends', () => {
    for (const text of ['zone: z9\r\nscrub: off\r\n', 'zone: z9\rscrub: off', '{"zone": "z9"}']) {
      for (const marked of [text, `\uFEFF${text}`]) {
        const forms = [Buffer.from(marked), Buffer.from(marked, 'utf16le'), Buffer.from(marked, 'utf16le').swap16()]
        for (const bytes of forms) expect(load('node', bytes).byName['zone']).to.equal('z9')
      }
    }
    expect(() => load('node', Buffer.from('disk: /dönnées', 'latin1'))).to.throw('save it as UTF-8')
  })

  it('refuses a duplicate key, also in another spelling', () => {
    const files = ['{"zone": "a", "zone": "a"}', '{"zone": "a", "\\u007aone": "b"}', 'zone: a\n"zone": b']
    for (const text of files) expect(() => load('node', text), text).to.throw('duplicate key "zone"')
    expect(() => load('node', 'disk-probe: 1s\ndiskProbe: 2s')).to.throw('set disk-probe only once')
  })

  it('refuses YAML that it would have to guess about', () => {
    const refusals = {
      'zone: a\n---\nzone: b': 'several YAML documents',
      'zone:': 'zone has no value',
      'health-command: null': 'has no value',
      'zone: *nowhere': 'has no value',
      'zone: !env ZONE': 'line 1: Unresolved tag',
      'zone: a\n\tscrub: on': 'not valid YAML: line',
      'listen: [::1]': 'in quotes',
      'disk: &a [*a, *a]': 'must be a list',
      'scrub:\n  period: 1d': 'must be text',
      'disk:\n  /a\n  /b': 'start each list item with',
      'zone:\u00a0a\nscrub: on': 'no-break spaces',
      '- zone': 'neither a JSON object nor YAML',
    }
    for (const [text, message] of Object.entries(refusals)) expect(() => load('n.yml', text), text).to.throw(message)
  })

  it('refuses a file over the limit, an endless device and a FIFO without a writer', () => {
    const path = join(dir, 'big')
    writeFileSync(path, '')
    truncateSync(path, 1.5e9)
    for (const file of [path, '/dev/zero']) expect(() => loadPath(file)).to.throw('larger than the limit of 1 MiB')
    symlinkSync(path, join(dir, 'cluster.json'))
    expect(() => readClusterFile(dir)).to.throw('larger than the limit of 1 MiB')
    execFileSync('mkfifo', [join(dir, 'fifo')])
    expect(() => loadPath(join(dir, 'fifo'))).to.throw('is empty')
  })

  it('waits for the writer of a pipe', async () => {
    const fifo = join(dir, 'fifo')
    execFileSync('mkfifo', [fifo])
    const writer = spawn('sh', ['-c', 'exec 3<>"$0"; echo open; sleep 0.5; echo "zone: z9" >&3', fifo])
    await once(writer.stdout, 'data')
    expect(loadPath(fifo).byName['zone']).to.equal('z9')
  })

  it('shortens the input that an error quotes', () => {
    const long = '9'.repeat(50_000)
    const keys = ['reserve', 'heartbeat', 'scrub', 'zone', 'advertise', 'empty-disk', long]
    const texts = keys.flatMap((key) => [JSON.stringify({ [key]: long }), JSON.stringify({ [key]: `${long}?` })])
    for (const text of [...texts, `zone: !${long} a`]) {
      const flags = text.includes('"advertise"') ? required : { ...required, advertise: 'a' }
      expect(() => storageConfig(load('node', text, flags)))
        .to.throw()
        .with.property('message')
        .with.length.below(400)
    }
  })

  it('says how it read a number without a unit, when that value is in effect', () => {
    writeFileSync(join(dir, 'node'), 'disk-probe: 200\nmeta-silence: 900\nextent-size: 268435456\nscrub-rate-min: 0')
    const flags = { ...required, 'compact-idle': '3600', 'meta-silence': '9s' }
    const environment = { HOLDFAST_RESERVE: '10' }
    const { byName, warnings } = loadConfig(storageOptions, { flags, environment, file: join(dir, 'node') })
    expect(byName).to.include({ 'compact-idle': 3600, reserve: 10 })
    expect(warnings).to.have.members([
      `${join(dir, 'node')}: disk-probe: 200 has no unit and is read as 200 ms: write 200ms, or 200s if you mean seconds`,
      'HOLDFAST_RESERVE: 10 has no unit and is read as 10 bytes: write 10B, or a unit such as 10MiB',
      '--compact-idle: 3600 has no unit and is read as 3600 ms (3.6 s): write 3600ms, or 3600s if you mean seconds',
    ])
  })

  it('warns of unknown and wrongly cased variables, but not of those that Kubernetes sets', () => {
    for (const name of ['HOLDFAST_GC_GRASE', 'holdfast_gc_grace', 'HOLDFAST_gc-grace']) {
      expect(unknownVariableWarnings({ [name]: '1m' })).to.deep.equal([
        `unknown environment variable "${name}" is ignored: did you mean HOLDFAST_GC_GRACE?`,
      ])
    }
    expect(unknownVariableWarnings({ HOLDFAST_BANANA: '1', HOLDFAST_ADMIN_PORT: '8400' })).to.have.length(2)
    const pod = { HOLDFAST_SERVICE_HOST: 'a', HOLDFAST_META_PORT: 'tcp://a:1', HOLDFAST_PORT_7400_TCP: 'a', HOME: '/' }
    expect(unknownVariableWarnings(pod)).to.deep.equal([])
  })

  it('knows every variable that the source names', () => {
    const files = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.ts'))
    const names = files.flatMap(
      (file) => readFileSync(join('src', file), 'utf8').match(/HOLDFAST_[A-Z][A-Z0-9_]*/g) ?? [],
    )
    expect(names).to.include('HOLDFAST_LANE')
    expect(unknownVariableWarnings(Object.fromEntries(names.map((name) => [name, '1'])))).to.deep.equal([])
  })

  it('warns in up of minimums that the cluster cannot meet, and of inherited numbers without a unit', () => {
    expect(upWarnings({ dir, storage: '5', minCopies: '5', minZones: '2' }, {})).to.deep.equal([])
    const environment = { HOLDFAST_HEARTBEAT: '100', HOLDFAST_MIN_ZONES: '3' }
    const [heartbeat, copies, zones, ...rest] = upWarnings({ dir, storage: '5', minCopies: '8' }, environment)
    expect(heartbeat).to.include('HOLDFAST_HEARTBEAT: 100 has no unit')
    expect(copies).to.include('--min-copies 8 cannot be met: the cluster has 5 storage nodes')
    expect(zones).to.include('HOLDFAST_MIN_ZONES 3 cannot be met: the cluster has 2 zones')
    expect(rest).to.deep.equal([])
  })
})
