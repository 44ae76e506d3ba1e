/** Imports the archive that `mc` exports from a real MinIO, and sends the same requests under every key to both stores. */

import { createHash } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Credentials, ImportUsersResult } from '../../../src/main/index.ts'
import { type Minio, startMinio } from '../../support/peers/peers.ts'
import { SecureSite } from '../../support/permissions/site.ts'
import { runCli, runCommand, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { sendRaw, signedHeaders } from '../../support/s3/requests.ts'

function statement(Effect: string, actions: string, resources: string, more: object = {}): object {
  const arns = resources.split(' ').map((one) => `arn:aws:s3:::${one}`)
  const Action = actions.split(' ').map((one) => (one.includes(':') ? one : `s3:${one}`))
  return { Effect, Action, Resource: arns, ...more }
}
const allow = (actions: string, resources: string, more?: object): object =>
  statement('Allow', actions, resources, more)
const deny = (actions: string, resources: string, more?: object): object => statement('Deny', actions, resources, more)
const when = (operator: string, key: string, value: string): object => ({
  Condition: { [operator]: { [key]: [value] } },
})
const everything = allow('*', '*')

/** Each is attached to a user of the same name. */
const policies: Record<string, object[]> = {
  app: [allow('GetObject PutObject DeleteObject ListBucket', 'photos/*')],
  home: [
    allow('*', 'photos/${aws:userid}/*'),
    allow('ListBucket', 'photos', when('StringLike', 's3:prefix', '${aws:username}/*')),
  ],
  suffix: [allow('*', '*-logs')],
  tenant: [allow('*', 'new-* photos/*')],
  creator: [allow('CreateBucket PutObject', '*')],
  fenced: [everything, deny('*', 'photos/*')],
  confined: [everything, { Effect: 'Deny', Action: ['s3:*'], NotResource: ['arn:aws:s3:::photos/*'] }],
  keeper: [everything, deny('DeleteObjectVersion PutBucketPolicy', '*')],
  versions: [everything, deny('GetObjectVersion', 'photos/*')],
  getter: [allow('Get*', '*')],
  grouped: [allow('GetObject', '*', when('StringEquals', 'aws:groups', 'staff'))],
  office: [allow('*', '*', when('IpAddress', 'aws:SourceIp', '192.0.2.0/24'))],
  unversioned: [everything, deny('GetObject', '*', when('StringEquals', 's3:versionid', ''))],
}
const canned = {
  reader: 'readonly',
  writer: 'writeonly',
  both: 'readwrite',
  boss: 'consoleAdmin',
  doctor: 'diagnostics',
}
const plainUsers = ['member', 'former', 'off', 'nobody', 'ann@example.org']
/** Each with its parent and its policy. */
const accounts: Record<string, [string, object[]?]> = {
  'svc-inherits': ['app'],
  'svc-narrow': ['both', [allow('GetObject', 'photos/*')]],
  'svc-wide': ['reader', [everything]],
  'svc-off': ['both'],
  'svc-of-off': ['off'],
  'svc-root': ['minio-root'],
  'svc-root-narrow': ['minio-root', [allow('GetObject', 'photos/${aws:username}/* app-logs/*')]],
}
const users = [...Object.keys(policies), ...Object.keys(canned), ...plainUsers]
const keyOf = (name: string): Credentials => ({ accessKeyId: name, secretAccessKey: `long-secret-of-${name}` })

type Request = readonly [method: string, path: string, body?: string, headers?: Record<string, string>]
const tagging = '<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>'
const versioning = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
const objects = ['photos/a', 'photos/home/a', 'photos/admin/a', 'app-logs/a']

/** `VERSION` stands for the id of the object's version in each store. */
function requestsOf(name: string): Request[] {
  const onBucket = (bucket: string): Request[] => [
    ...[
      '',
      '?prefix=home%2F',
      '?versions',
      '?uploads',
      '?location',
      '?versioning',
      '?policy',
      '?acl',
      '?tagging',
      '?lifecycle',
    ].map((query): Request => ['GET', `/${bucket}${query}`]),
    ['HEAD', `/${bucket}`],
    ['PUT', `/${bucket}?versioning`, versioning],
    ['PUT', `/${bucket}?tagging`, tagging],
    ['PUT', `/${bucket}?acl`, '', { 'x-amz-acl': 'private' }],
    ['DELETE', `/${bucket}?policy`],
    ['DELETE', `/${bucket}`],
  ]
  const onObject = (object: string): Request[] => [
    ...['', '?versionId=VERSION', '?tagging', '?acl'].map((query): Request => ['GET', `/${object}${query}`]),
    ['PUT', `/${object}?tagging`, tagging],
    ['PUT', `/${object}?acl`, '', { 'x-amz-acl': 'private' }],
    ['PUT', `/${object}-new`, 'x'],
    ['PUT', `/${object}-copy`, '', { 'x-amz-copy-source': '/app-logs/a' }],
    ['POST', `/${object}-new?uploads`],
    ['DELETE', `/${object}-new`],
    ['DELETE', `/${object}-old?versionId=VERSION`],
  ]
  const own = `/new-${name.replace(/\W/g, '-')}`
  return [
    ...['photos', 'app-logs'].flatMap(onBucket),
    ...['photos/a', 'photos/home/a', 'app-logs/a'].flatMap(onObject),
    ['GET', '/photos/admin/a'],
    ['PUT', own],
    ['GET', own],
  ]
}

class Side {
  readonly #versions = new Map<string, string>()
  readonly #endpoint: string
  readonly #ca: string

  constructor(endpoint: string, ca = '') {
    this.#endpoint = endpoint
    this.#ca = ca
  }

  async #send(key: Credentials, [method, path, body = '', given = {}]: Request): ReturnType<typeof sendRaw> {
    const digest = body === '' ? {} : { 'content-md5': createHash('md5').update(body).digest('base64') }
    const headers = await signedHeaders(this.#endpoint, key, { method, path, headers: { ...given, ...digest } })
    return sendRaw(this.#endpoint, { method, path, headers, body }, this.#ca)
  }

  async fill(root: Credentials): Promise<void> {
    const buckets = ['photos', 'app-logs'].flatMap((name): Request[] => [
      ['PUT', `/${name}`],
      ['PUT', `/${name}?versioning`, versioning],
    ])
    for (const request of buckets) expect((await this.#send(root, request)).status).to.equal(200)
    for (const object of objects.flatMap((one) => [one, `${one}-old`])) {
      const { headers } = await this.#send(root, ['PUT', `/${object}`, 'x'])
      this.#versions.set(`/${object}`, String(headers['x-amz-version-id']))
    }
  }

  /** The requests that pass authorization. */
  async allowed(name: string): Promise<string[]> {
    const found: string[] = []
    for (const [method, path, ...rest] of requestsOf(name)) {
      const real = path.replace('VERSION', this.#versions.get(path.split('?')[0] ?? '') ?? '')
      // All keys change the same objects at once, so a store may ask for a retry.
      const { status, text } = await until(`${method} ${path} is answered`, async () => {
        const reply = await this.#send(keyOf(name), [method, real, ...rest])
        return reply.status === 503 ? undefined : reply
      })
      expect(status, `${name}: ${method} ${path}: ${text}`).to.be.below(500)
      if (status !== 403 && !text.includes('NoSuchBucket<')) found.push(`${method} ${path}`)
    }
    return found
  }
}

describe('holdfast migrate users, judged by MinIO', () => {
  let site: SecureSite | undefined
  let minio: Minio | undefined

  after(async () => {
    await minio?.stop()
    await site?.stop()
  })

  async function exportArchive({ origin, credentials }: Minio, dir: string): Promise<string> {
    const file = (name: string, Statement: object[]): string => {
      writeFileSync(join(dir, `${name}.json`), JSON.stringify({ Version: '2012-10-17', Statement }))
      return `${name}.json`
    }
    const attached = {
      ...Object.fromEntries(Object.keys(policies).map((name) => [name, name])),
      ...canned,
      off: 'readwrite',
      former: 'readwrite',
    }
    const commands = [
      ...users.map((name) => `user add old ${name} ${keyOf(name).secretAccessKey}`),
      'user add old short 8letters',
      ...Object.entries(policies).map(([name, statements]) => `policy create old ${name} ${file(name, statements)}`),
      ...Object.entries(attached).map(([user, policy]) => `policy attach old ${policy} --user ${user}`),
      'group add old staff member grouped ann@example.org',
      'policy attach old home writeonly --group staff',
      'group add old closed former',
      'group disable old closed',
      ...Object.entries(accounts).map(([name, [parent, policy]]) => {
        const scope = policy ? `--policy ${file(name, policy)}` : '--name nightly'
        return `user svcacct add old ${parent} --access-key ${name} --secret-key ${keyOf(name).secretAccessKey} ${scope}`
      }),
      'user svcacct disable old svc-off',
      'user disable old off',
      'cluster iam export old',
    ]
    const host = origin.replace('//', `//${credentials.accessKeyId}:${credentials.secretAccessKey}@`)
    const variables = [
      `PATH=${process.env['PATH']}`,
      `HOME=${dir}`,
      `MC_HOST_old=${host}`,
      'MC_UPDATE=off',
      'MINIO_UPDATE=off',
      'AWS_EC2_METADATA_DISABLED=true',
    ]
    const script = ['cd "$HOME"', ...commands.map((command) => `mc admin ${command} >/dev/null`)].join('\n')
    const timeoutMs = commands.length * 5_000
    const { code, output } = await runCommand('env', ['-i', ...variables, 'sh', '-ec', script], timeoutMs)
    expect(code, output).to.equal(0)
    return join(dir, 'old-iam-info.zip')
  }

  requires('minio', 'mc').it('allows nothing that MinIO denies, and the ordinary requests that it allows', async () => {
    site = new SecureSite()
    const dir = join(site.dir, 'minio')
    mkdirSync(dir)
    await Promise.all([site.start(), startMinio(dir).then((started) => (minio = started))])
    if (minio === undefined) expect.fail('MinIO has started')
    const owner = await site.user('owner', 'admin')
    const [old, moved] = [new Side(minio.origin), new Side(owner.endpoint, site.ca)]
    const [archive] = await Promise.all([exportArchive(minio, dir), old.fill(minio.credentials), moved.fill(owner.key)])
    const command = ['migrate', 'users', archive, '--owner', 'owner', '--dir', site.dir]
    const run = async (...flags: string[]): Promise<string> => {
      const { code, stdout, stderr } = await runCli([...command, ...flags])
      expect(code, stderr).to.equal(0)
      return stdout
    }

    expect(await run('--dry-run', '--allow-short-secrets'))
      .to.include('would create policy readonly as minio-readonly\n')
      .and.include('would create key short\n')
      .and.not.include('long-secret')
    const { names } = JSON.parse(await run('--json')) as ImportUsersResult
    const skipped = names.filter(({ kind, outcome }) => outcome === 'skipped' && kind !== 'policy')
    expect(skipped.map(({ kind, name }) => `${kind} ${name}`)).to.deep.equal([
      'group closed',
      'user short',
      'key short',
    ])
    expect(await run()).to.match(/^created 0, found \d+, skipped \d+$/m)

    const gained: string[] = []
    const lost = new Map<string, string[]>()
    const kept = new Map<string, string[]>()
    const compare = async (name: string): Promise<void> => {
      const [before, after] = await Promise.all([old.allowed(name), moved.allowed(name)])
      // HeadBucket tells only that the bucket exists and its region, so Holdfast allows it with GetBucketLocation.
      const heads = before.map((one) => one.replace(/^GET (\S+)\?location$/, 'HEAD $1'))
      const added = after.filter((one) => !before.includes(one) && !heads.includes(one))
      gained.push(...added.map((one) => `${name}: ${one}`))
      const missing = before.filter((one) => !after.includes(one))
      if (missing.length > 0) lost.set(name, missing)
      kept.set(name, after)
    }
    await Promise.all([...users, ...Object.keys(accounts)].map(compare))
    expect(gained).to.deep.equal([])
    expect([...lost]).to.deep.equal([])
    expect(kept.get('svc-inherits')).to.include.members([
      'GET /photos',
      'GET /photos/a?versionId=VERSION',
      'PUT /photos/a-new',
    ])
    for (const name of ['off', 'svc-off', 'svc-of-off', 'nobody']) expect(kept.get(name), name).to.deep.equal([])
  })
})
