/** The checks of a file that need no cluster. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { readApplyFile } from '../../../src/config/apply/file.ts'
import { readWanted } from '../../../src/sdk/apply/read/file.ts'
import { fileOf } from './kit.ts'

function refusal(text: string): string {
  try {
    readWanted(fileOf(text))
  } catch (error) {
    expect(error).to.have.property('code', 'INVALID_ARGUMENT')
    return (error as Error).message
  }
  throw new Error(`accepted: ${text}`)
}

describe('the file of apply', () => {
  it('names the line of each error', () => {
    const bucket = 'buckets:\n  logs:\n    '
    for (const [text, message] of [
      [`${bucket}versionin: on`, 'buckets.logs.versionin: unknown field: did you mean versioning?'],
      [`${bucket}lifecycle:`, 'the value is missing'],
      [
        `${bucket}lifecycle: [{ Status: Enabled, Filter: { Prefix: }, Expiration: { Days: 1 } }]`,
        'Prefix: the value is missing',
      ],
      [`${bucket}quota: 500`, 'with its unit'],
      [`${bucket}quota: 0`, 'write none'],
      [`${bucket}policy: policy.json`, '{ file: PATH }'],
      [`${bucket}region: !env REGION`, 'not valid YAML'],
      [`${bucket}region: "eu`, 'not valid YAML'],
      ['policies:\n  p:\n    Version: 17.10.2012\n    Statement: []', 'the version is unknown'],
      ['buckets:\n  logs:\n  logs:', 'appears twice'],
      [
        'policies:\n  p: { Statement: [{ Effect: Allow, Resource: "*",\n    Action: "s3:GetObjekt" }] }',
        's3:GetObjekt',
      ],
      ['remove: { groups: [g] }\nusers:\n  u: { groups: [g] }', 'also listed under remove'],
      ['remove:\n  users: []\n  buckets: [logs]', 'never removes a bucket'],
      [`${bucket}undo: 91d`, '1h to 90d'],
      [`${bucket}undo: 0s`, 'write off'],
      ['address:\n  name: s3.example.com\n  ip: 127.0.0.1', 'a loopback address'],
      ['address:\n  name: s3.example.com\n  ip: ""', 'write none'],
      ['archives:\n  main:\n    to: nas', 'the path is relative'],
      ['archives:\n  main: { to: /mnt/nas,\n    lock: 30d }', 'a directory has no locks'],
      ['archives:\n  main: { to: /mnt/nas,\n    keep: [yearly:900d] }', 'hourly, weekly and monthly'],
      ['archives:\n  main: { to: "https://s3.example/vault",\n    away: 1d }', 'only a directory'],
      ['archives:\n  main: { to: "https://s3.example/vault",\n    key: { id: a, secret: b } }', 'only by reference'],
      ['archives:\n\n  main:', 'write none'],
      ['users:\n\n---\ngroups:', 'second YAML document'],
    ] as const) {
      expect(refusal(text))
        .to.match(/^team.yaml, line 3: /)
        .and.include(message)
    }
  })

  it('takes secrets only by reference, and repeats none', () => {
    for (const form of ['S', '{ S }', '{ env: S }', '{ file: S }', '!S', '!a!S', '*S', '|S', '"a" S', '{ env: "" }']) {
      const text = `users:\n  u:\n    keys:\n      id: abc\n      secret: ${form.replace('S', 'hunter2hunter2')}`
      expect(refusal(text)).to.include('line 5').and.not.include('hunter2')
    }
  })

  it('keeps scalars as they were written, and follows anchors', () => {
    const { buckets } = readWanted(
      fileOf(
        'x-usual: &u { region: eu, tags: { a: 007, b: no, c: 1.10, d: 12 } }\nbuckets: { 0123: { region: us, <<: *u } }',
      ),
    )
    expect(buckets[0]).to.deep.include({
      name: '0123',
      settings: { region: 'us', tags: { a: '007', b: 'no', c: '1.10', d: '12' } },
    })
  })

  it('bounds size, depth and aliases', () => {
    const chain = (copies: number): string =>
      [
        'x-0: &a0 text',
        ...Array.from({ length: 40 }, (_, i) => `x-${i + 1}: &a${i + 1} [${`*a${i}, `.repeat(copies)}]`),
      ].join('\n')
    expect(refusal(chain(9))).to.include('aliases expanded')
    expect(refusal(chain(1))).to.include('nested')
    expect(refusal('x-a: &a [*a]')).to.include('no anchor')
    expect(refusal('['.repeat(1_000_000))).to.include('nested')
    expect(refusal('- '.repeat(500_000))).to.include('nested')
    expect(refusal('#'.repeat(2 ** 20 + 1))).to.include('1 MiB')
    expect(refusal('# nothing')).to.include('empty')
  })

  it('reads references beside the file, as Windows saves them', () => {
    const dir = mkdtempSync(join(tmpdir(), 'holdfast-apply-'))
    const save = (name: string, text: string): void =>
      writeFileSync(join(dir, name), `\uFEFF${text.replaceAll('\n', '\r\n')}`, 'utf16le')
    const read = () => readWanted(readApplyFile(join(dir, 'team.yaml')))
    try {
      save(
        'team.yaml',
        'users: { u: { keys: [{ id: abc, secret: { file: key } }] } }\nbuckets: { logs: { cors: { file: cors.json } } }\n',
      )
      save('key', 'a-long-enough-secret\n')
      save('cors.json', '[\n\n{,}]')
      expect(read).to.throw('line 2: buckets.logs.cors: "cors.json", line 3')
      save('cors.json', '[{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}]')
      expect(read().users[0]?.keys[0]?.secret).to.equal('a-long-enough-secret')
    } finally {
      rmSync(dir, { recursive: true })
    }
  })
})
