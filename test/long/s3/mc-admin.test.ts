/** Set-up scripts against a real MinIO and a default `holdfast server` with the same root key. The tests run in order. */

import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import type { Credentials } from '../../../src/model/access/security.ts'
import { Probe, type Request, requestsOfUser } from '../../support/minio-rights/probe.ts'
import { type Minio, startMinio } from '../../support/peers/peers.ts'
import { spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

const python = process.env['TEST_MINIO_PYTHON'] ?? 'python3'
const hasMinioPy = spawnSync(python, ['-c', 'import minio']).status === 0

/** MinIO refuses an expiry after more than a year. */
const nextMonth = new Date(Date.now() + 30 * 86_400_000).toISOString().slice(0, 10)
const keyOf = (id: string): Credentials => ({ accessKeyId: id, secretAccessKey: `${id}-secret` })
const allow = (Action: string | string[], ...names: string[]): object => ({
  Effect: 'Allow',
  Action,
  ...(names.length > 0 && { Resource: names.map((name) => `arn:aws:s3:::${name}`) }),
})
const documents: Readonly<Record<string, readonly object[]>> = {
  app: [allow(['s3:ListBucket', 's3:GetBucketLocation'], 'photos'), allow('s3:*Object', 'photos/home/*')],
  narrow: [allow('s3:GetObject', 'photos/*')],
  console: [allow('admin:*'), allow('s3:*', '*')],
  'no-users': [{ Effect: 'Deny', Action: 'admin:CreateUser' }],
  principal: [{ ...allow('s3:GetObject', 'photos/*'), Sid: '', Principal: { AWS: ['*'] } }],
  typo: [allow('s3:GetObjekt', 'photos/*')],
  'lower-case': [allow('s3:getobject', 'photos/*')],
  'lower-case-deny': [{ Effect: 'Deny', Action: 'admin:createuser' }],
  'no-resource': [allow('s3:GetObject')],
  'bad-key': [{ ...allow('s3:GetObject', 'photos/*'), Condition: { StringEquals: { 'aws:Typo': 'a' } } }],
}

interface Side {
  readonly origin: string
  readonly probe: Probe
}

interface Outcome {
  readonly code: number | null
  readonly json: unknown
}

/** Without the times, which Holdfast does not store, and the wording of errors. MinIO's lists have no fixed order. */
function comparable(value: unknown): unknown {
  if (Array.isArray(value))
    return value.map(comparable).toSorted((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1))
  if (typeof value !== 'object' || value === null) return value
  if ('status' in value && value.status === 'error') return { error: /"Code":"(\w*)"/.exec(JSON.stringify(value))?.[1] }
  // In this list, MinIO leaves the other fields of an account empty.
  if ('svcaccs' in value && Array.isArray(value.svcaccs)) {
    const accounts = value.svcaccs as Record<string, unknown>[]
    return comparable({
      ...value,
      svcaccs: undefined,
      accounts: accounts.map((one) => [one['accessKey'], one['expiration']]),
    })
  }
  const kept = Object.entries(value).filter(([name]) => !/^(CreateDate|UpdateDate|updatedAt|timestamp)$/.test(name))
  return Object.fromEntries(kept.toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([name, one]) => [name, comparable(one)]))
}

requires('mc', 'minio').describe('mc admin on MinIO and on holdfast server', () => {
  const machine = testMachines()
  let minio: Minio
  let sides: readonly [Side, Side]

  /** The alias is `s`. A line that starts with `as ID` uses that key. */
  async function mc({ origin }: Side, line: string): Promise<Outcome> {
    const [, id, args = ''] = /^(?:as (\S+) )?(.*)$/.exec(line) ?? []
    const { accessKeyId, secretAccessKey } = id === undefined ? minio.credentials : keyOf(id)
    const env = {
      MC_HOST_s: origin.replace('//', `//${accessKeyId}:${secretAccessKey}@`),
      MC_CONFIG_DIR: machine.path(`mc-${new URL(origin).port}`),
      MC_UPDATE: 'off',
    }
    const { code, stdout } = await spawnProgram('mc', ['--json', ...args.split(' ')], { env, cwd: machine.path('') })
      .ended
    const lines = stdout.split('\n').filter((text) => text.startsWith('{'))
    return { code, json: comparable(lines.map((text): unknown => JSON.parse(text))) }
  }

  const onBoth = <T>(ask: (side: Side) => Promise<T>): Promise<[T, T]> => Promise.all([ask(sides[0]), ask(sides[1])])

  /**
   * Runs each line on both stores, and expects the same exit code and JSON. A line with `!` must fail, and with `!~` the
   * code of the error may differ. With `+`, MinIO refuses a repeat and Holdfast does not.
   */
  async function script(text: string, runs = 2): Promise<void> {
    const differences: string[] = []
    for (let run = 1; run <= runs; run++) {
      for (const [, mark = '', line = ''] of text.matchAll(/^ *(?:(!~|!|\+) )?(\S.*)$/gm)) {
        const [old, own] = await onBoth((side) => mc(side, line))
        const isLoose = mark === '!~' || (mark === '+' && run > 1)
        const isSame = isLoose ? old.code === 1 : JSON.stringify(old) === JSON.stringify(own)
        if (isSame && own.code === Number(mark.startsWith('!'))) continue
        differences.push(`run ${run}: ${line}\n  MinIO    ${JSON.stringify(old)}\n  Holdfast ${JSON.stringify(own)}`)
      }
    }
    expect(differences.join('\n')).to.equal('')
  }

  /** Resolves to the number of requests that the key may make. */
  async function compareRights(id: string, requests: readonly Request[] = requestsOfUser(id)): Promise<number> {
    const [old, own] = await onBoth(({ probe }) => probe.allowed(keyOf(id), requests))
    // The one known difference: `s3:GetBucketLocation` also allows HeadBucket (docs/operating/migrate-users.md).
    const more = old.includes('["GET","photos?location"]') ? ['["HEAD","photos"]'] : []
    expect(own, id).to.have.members([...new Set([...old, ...more])])
    return own.length
  }

  /** A gateway learns of a lost right within a second. */
  async function untilReads(id: string, expected: 0 | 1): Promise<void> {
    const read: Request[] = [['GET', 'photos/home/a']]
    await until(
      `${id} may make ${expected} reads`,
      async () => (await sides[1].probe.allowed(keyOf(id), read)).length === expected,
    )
    await compareRights(id, read)
  }

  before(async () => {
    mkdirSync(machine.path('minio'))
    minio = await startMinio(machine.path('minio'))
    const { accessKeyId, secretAccessKey } = minio.credentials
    const variables = { MINIO_ROOT_USER: accessKeyId, MINIO_ROOT_PASSWORD: secretAccessKey, HOLDFAST_S3_TLS: 'off' }
    await machine('a').start(['--init'], variables)
    const sideOf = (origin: string): Side => ({ origin, probe: new Probe(origin, minio.credentials) })
    sides = [sideOf(minio.origin), sideOf(machine('a').file.s3!.endpoint)]
    for (const [name, Statement] of Object.entries(documents))
      writeFileSync(machine.path(`${name}.json`), JSON.stringify({ Version: '2012-10-17', Statement }, null, 2))
    await onBoth(async ({ probe }) => {
      for (const bucket of ['photos', 'app-logs', 'locked']) await probe.create(bucket).then(() => probe.fill(bucket))
    })
  })

  after(() => minio.stop())

  it('adds a user with a policy, service accounts and a quota, twice', async () => {
    await script(`
      admin user add s app app-secret
      admin policy create s app app.json
      admin policy attach s app --user app
      + admin user svcacct add s app --access-key whole --secret-key whole-secret
      + admin user svcacct add s app --access-key narrow --secret-key narrow-secret --policy narrow.json --name gallery --description reads
      + admin accesskey create s app --access-key dated --secret-key dated-secret --expiry ${nextMonth}
      + admin user svcacct add s minio-root --access-key of-root --secret-key of-root-secret
      + admin accesskey create s --access-key of-root-2 --secret-key of-root-2-secret --policy narrow.json
      mb --ignore-existing s/small
      quota set s/small --size 1MB
      quota info s/small
      admin user ls s
      admin user info s app
      admin policy ls s
      admin policy info s app
      admin user svcacct ls s app
      admin user svcacct ls s minio-root
      admin user svcacct info s whole
      admin user svcacct info s narrow
      admin user svcacct info s dated
      admin user svcacct info s of-root-2
      admin accesskey ls s
      admin accesskey ls s app minio-root absent
      admin accesskey ls s --self
      admin accesskey ls s --users-only
      admin accesskey ls s --svcacc-only
      as app admin accesskey ls s
      ! as app admin accesskey ls s minio-root`)
    const counts = []
    for (const id of ['app', 'whole', 'narrow', 'of-root-2']) counts.push(await compareRights(id))
    expect(counts[0]).to.equal(counts[1]).and.be.above(counts[2]!)
    expect(counts[2]).to.be.above(0)
    await script('as of-root admin user info s app', 1)
    const put = await sides[1].probe.send(minio.credentials, ['PUT', 'small/a', {}, 'x'.repeat(1_000_001)])
    expect(put.text).to.include('QuotaExceeded')
    await script('quota clear s/small\nquota info s/small')
  })

  for (const name of ['readonly', 'readwrite', 'writeonly', 'consoleAdmin', 'diagnostics']) {
    it(`gives the rights of MinIO's ${name}`, async () => {
      const id = `has-${name.toLowerCase()}`
      await script(`
        admin user add s ${id} ${id}-secret
        admin policy attach s ${name} --user ${id}
        admin user info s ${id}
        admin policy info s ${name}`)
      await compareRights(id)
      const mark = name === 'consoleAdmin' ? '' : '! '
      const calls = ['admin user add s made made-secret', 'admin user info s app', 'quota set s/small --size 1GB']
      await script(calls.map((call) => `${mark}as ${id} ${call}`).join('\n'), 1)
      const seesInfo = await onBoth(async (side) =>
        JSON.stringify(await mc(side, `as ${id} admin info s`)).includes('"servers"'),
      )
      expect(seesInfo).to.eql(Array.from({ length: 2 }, () => name === 'consoleAdmin' || name === 'diagnostics'))
      const [old, own] = await onBoth(({ probe }) => probe.buckets(keyOf(id)))
      expect(own).to.eql(old)
    })
  }

  it("keeps a script's names apart from Holdfast's built-in ones", async () => {
    await script(`
      admin user add s admin admin-secret
      admin policy create s admin narrow.json
      admin policy create s minio-readonly app.json
      admin policy create s principal principal.json
      ! admin policy attach s operator --user admin
      admin policy attach s admin principal --user admin
      admin user info s admin
      admin policy info s readonly
      admin policy info s minio-readonly
      admin policy ls s
      ! as admin admin user ls s`)
    await compareRights('admin')
  })

  it("translates a policy's admin actions, and its Deny", async () => {
    await script(`
      admin user add s console console-secret
      admin policy create s console console.json
      admin policy create s no-users no-users.json
      admin policy attach s console --user console
      as console admin user add s other other-secret
      admin user add s limited limited-secret
      admin policy attach s console no-users --user limited
      ! as limited admin user add s other other-secret
      as limited admin user info s other`)
  })

  it('manages groups', async () => {
    await script(`
      admin user add s member member-secret
      admin group add s team member app
      ! admin policy attach s absent --group team
      admin policy attach s readonly --group team
      admin group info s team
      admin group ls s
      admin user info s member
      admin user ls s
      admin policy entities s
      admin policy entities s --user member --user app --user admin --user other --user absent
      admin policy entities s --group team --group absent --policy readonly --policy app --policy absent
      admin policy entities s --user absent
      ! as app admin policy entities s --user app
      ! admin group rm s team`)
    await compareRights('member')
    await script('admin group rm s team member app\nadmin policy detach s readonly --group team')
    await script('admin group rm s team\n! admin group info s team', 1)
    await untilReads('member', 0)
  })

  it('lets a user make and remove its own service account', async () => {
    await onBoth(async (side) => {
      const [made] = (await mc(side, 'as app admin accesskey create s')).json as Record<string, string>[]
      const key = { accessKeyId: made?.['accessKey'] ?? '', secretAccessKey: made?.['secretKey'] ?? '' }
      expect((await side.probe.send(key, ['GET', 'photos/home/a'])).status).to.equal(200)
      expect((await mc(side, `as app admin user svcacct rm s ${key.accessKeyId}`)).code).to.equal(0)
    })
    await script(
      `
      as app admin user svcacct add s app --access-key own --secret-key own-secret
      as own admin user svcacct add s app --access-key AKIAIOSFODNN7EXAMPLE --secret-key 8-letters
      ! admin user add s own other-secret
      admin user svcacct disable s own
      admin user svcacct ls s app
      admin user svcacct enable s own
      as app admin user svcacct ls s app
      ! as app admin user svcacct add s member
      ! as app admin user svcacct ls s member
      !~ as app admin user svcacct rm s of-root`,
      1,
    )
  })

  it('refuses what MinIO refuses', async () => {
    await script(
      `
      ! admin user add s short short
      ! admin user add s minio-root other-secret
      ! admin user add s whole other-secret
      ! admin user info s absent
      ! admin user info s minio-root
      ! admin user disable s absent
      ! admin user rm s absent
      !~ admin user rm s minio-root
      !~ admin user rm s whole
      !~ as console admin user rm s console
      ! admin policy create s bad typo.json
      ! admin policy create s bad lower-case.json
      ! admin policy create s bad lower-case-deny.json
      ! admin policy create s bad no-resource.json
      !~ admin policy create s bad bad-key.json
      ! admin policy info s bad
      ! admin policy attach s app --user absent
      ! admin policy attach s app --group absent
      ! admin policy attach s app absent --user member
      ! admin policy rm s app
      !~ admin policy rm s readonly
      admin policy rm s absent
      ! admin user svcacct add s absent --access-key orphan --secret-key orphan-secret
      ! admin user svcacct add s app --access-key whole --secret-key other-secret
      !~ admin user svcacct add s app --access-key member --secret-key other-secret
      ! admin user svcacct rm s absent
      !~ admin user svcacct rm s minio-root
      admin user svcacct ls s absent
      ! quota set s/absent --size 1MB
      ! quota info s/absent
      admin user ls s`,
      1,
    )
  })

  it('lets service accounts follow their user', async () => {
    const step = async (lines: string, reads: Readonly<Record<string, 0 | 1>>): Promise<void> => {
      await script(lines)
      for (const [id, expected] of Object.entries(reads)) await untilReads(id, expected)
    }
    await step('admin user disable s app\nadmin user info s app', { app: 0, whole: 0, narrow: 0 })
    await step('admin user enable s app', { app: 1, whole: 1, narrow: 1 })
    await step('admin policy detach s app --user app', { app: 0, whole: 0, narrow: 0 })
    await step('admin policy attach s app --user app\nadmin user add s app new-secret', { app: 0, whole: 1, narrow: 1 })
    await step('admin user disable s app\nadmin user add s app app-secret', { app: 1, whole: 1 })
    await step('admin user svcacct disable s whole\nadmin user svcacct info s whole', { whole: 0, narrow: 1 })
    await step('admin user svcacct enable s whole', { whole: 1 })
    await step(
      'admin user svcacct edit s narrow --secret-key new-secret --policy narrow.json\nadmin user svcacct info s narrow',
      {
        narrow: 0,
      },
    )
    await step('admin user svcacct edit s narrow --secret-key narrow-secret --policy app.json', { narrow: 1 })
    await script('admin user svcacct info s narrow\nadmin user svcacct rm s narrow', 1)
    await untilReads('narrow', 0)
    await script('admin user rm s app\nadmin policy rm s app\nadmin user add s app app-secret', 1)
    await step('admin policy attach s readonly --user app\nadmin user svcacct ls s app', { app: 1, whole: 0, dated: 0 })
  })

  it('manages a service account with `mc admin accesskey`', async () => {
    const create = 'admin accesskey create s app --access-key newer --secret-key newer-secret --name job'
    await script(`${create}\nadmin accesskey disable s newer`, 1)
    await untilReads('newer', 0)
    // MinIO 2025-01 lacks this route.
    const [info] = (await mc(sides[1], 'admin accesskey info s newer')).json as object[]
    expect(info).to.include({ accessKey: 'newer', parentUser: 'app', accountStatus: 'off', name: 'job' })
    await script('admin accesskey enable s newer', 1)
    await untilReads('newer', 1)
    await script('admin accesskey rm s newer\n! admin user svcacct info s newer', 1)
  })

  it('shows the machines, disks and usage', async () => {
    const { info } = ((await mc(sides[1], 'admin info s')).json as { info: Record<string, unknown> }[])[0]!
    expect((info['usage'] as { size: number }).size).to.be.above(0)
    expect(info['backend']).to.include({ onlineDisks: 1, offlineDisks: 0, standardSCParity: 0 })
    expect((info['servers'] as object[])[0]).to.include({ endpoint: 'a', state: 'online' })
    const { accessKeyId, secretAccessKey } = minio.credentials
    const env = {
      MC_HOST_s: sides[1].origin.replace('//', `//${accessKeyId}:${secretAccessKey}@`),
      MC_CONFIG_DIR: machine.path('mc'),
    }
    const { stdout } = await spawnProgram('mc', ['admin', 'info', 's'], { env }).ended
    expect(stdout).to.include('Drives: 1/1 OK').and.include('1 drive online, 0 drives offline')
  })

  requires({ 'minio-py': hasMinioPy }).it("serves minio-py's MinioAdmin, with the older `policy set`", async () => {
    const program = `
import json, sys
from minio import MinioAdmin
from minio.credentials import StaticProvider
admin = MinioAdmin(endpoint=sys.argv[1], credentials=StaticProvider(sys.argv[2], sys.argv[3]), secure=False)
for run in range(2):
    admin.user_add('snake', 'snake-secret')
    admin.policy_add('snake', 'narrow.json')
    admin.policy_set('writeonly', user='snake')
    admin.policy_set('snake,readonly', user='snake')
    admin.bucket_quota_set('small', 5000)
print(json.dumps([json.loads(text) for text in [
    admin.detach_policy(['readonly'], user='snake'),
    admin.attach_policy(['writeonly'], user='snake'),
    admin.add_service_account(access_key='of-snake', secret_key='of-snake-secret', policy_file='app.json'),
    admin.user_info('snake'),
    admin.user_list(),
    admin.policy_info('snake'),
    admin.list_service_account('minio-root'),
]] + [json.loads(admin.bucket_quota_get('small'))['quota'], sorted(json.loads(admin.policy_list()))]))`
    const [old, own] = await onBoth(async ({ origin }) => {
      const args = [
        '-c',
        program,
        new URL(origin).host,
        minio.credentials.accessKeyId,
        minio.credentials.secretAccessKey,
      ]
      const { code, stdout, stderr } = await spawnProgram(python, args, { cwd: machine.path('') }).ended
      expect(code, stderr).to.equal(0)
      return (JSON.parse(stdout) as unknown[]).map(comparable)
    })
    expect(own).to.eql(old)
    for (const id of ['snake', 'of-snake']) expect(await compareRights(id)).to.be.above(0)
  })
})
