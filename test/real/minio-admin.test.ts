/** MinIO's admin API on a default server, where the leader checks and records each call. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Credentials } from '../../src/model/access/security.ts'
import { until } from '../support/processes.ts'
import { type AdminClient, adminClient } from '../support/s3/minio-admin.ts'
import { testMachines } from '../support/server/machines.ts'

const root = { accessKeyId: 'minioadmin', secretAccessKey: 'minioadmin' }
const app = { accessKeyId: 'app', secretAccessKey: 'app-secret' }
const newUser = { secretKey: app.secretAccessKey, status: 'enabled' }

describe("real processes: MinIO's admin API", () => {
  const machine = testMachines()

  function as(key: Credentials): AdminClient {
    const { s3, security } = machine('one').file
    return adminClient(s3!.endpoint, key, readFileSync(security!.ca, 'utf8'))
  }

  function auditLog(): string {
    const { dir } = machine('one')
    const name = readdirSync(dir, { recursive: true, encoding: 'utf8' }).find((one) => one.endsWith('audit.log'))
    return readFileSync(join(dir, name!), 'utf8')
  }

  function untilLogged(expected: object): Promise<Record<string, unknown>> {
    const entries = (): Record<string, unknown>[] =>
      auditLog()
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as Record<string, unknown>)
    return until(`the audit log has ${JSON.stringify(expected)}`, () =>
      entries().find((entry) => Object.entries(expected).every(([name, value]) => entry[name] === value)),
    )
  }

  before(async () => {
    const variables = { MINIO_ROOT_USER: root.accessKeyId, MINIO_ROOT_PASSWORD: root.secretAccessKey }
    await machine('one').start(['--init', '--single'], variables)
    expect((await as(root)('PUT add-user?accessKey=app', newUser)).result).to.equal('ok')
  })

  it("records changes and denials with the caller's key and address, and no secret (identity rule 13)", async () => {
    expect((await as(root)('POST idp/builtin/policy/attach', { policies: ['readonly'], user: 'app' })).result).to.equal(
      'ok',
    )
    expect((await as(app)('PUT add-user?accessKey=other', newUser)).result).to.equal('AccessDenied')
    expect((await as(app)('GET list-users')).result).to.equal('AccessDenied')
    const ofRoot = { who: 'user:admin', key: 'minioadmin', client: '127.0.0.1', result: 'ok' }
    await untilLogged({ ...ofRoot, call: 'AddUser', resource: 'user/app key/app' })
    await untilLogged({ ...ofRoot, call: 'AttachPolicy', resource: 'user/app policy/minio-readonly attach' })
    const ofApp = { who: 'user:app', client: '127.0.0.1', result: 'PERMISSION_DENIED' }
    await untilLogged({ ...ofApp, call: 'AddUser', resource: 'user/other' })
    await untilLogged({ ...ofApp, call: 'ListUsers' })
    expect(auditLog()).not.to.include(app.secretAccessKey)
    expect(await as(root)('GET list-users')).to.deep.include({
      json: { app: { policyName: 'readonly', status: 'enabled' } },
    })
  })

  it("applies a condition to the client's address (identity rule 13)", async () => {
    for (const [name, network, expected] of [
      ['near', '127.0.0.1/32', 'ok'],
      ['far', '192.0.2.0/24', 'AccessDenied'],
    ] as const) {
      const key = await machine('one').withStore(async ({ access }) => {
        const Condition = { IpAddress: { 'aws:SourceIp': network } }
        await access.policies.put(name, { Statement: { Effect: 'Allow', Action: '*', Resource: '*', Condition } })
        return access.users.add(name, { policies: [name] })
      })
      expect((await as(key)(`PUT add-user?accessKey=by-${name}`, newUser)).result).to.equal(expected)
    }
  })

  it('lets a user make a child of its key, with any free id', async () => {
    const secretKey = 'a-secret'
    const ids = ['chosen', 'AKIAIOSFODNN7EXAMPLE']
    for (const accessKey of [...ids, ...ids]) {
      const { json } = await as(app)('PUT add-service-account', { accessKey, secretKey })
      expect(json['credentials']).to.include({ accessKey, secretKey })
    }
    // Another user's key, and the name of a user who has no such key.
    for (const accessKey of [root.accessKeyId, 'admin']) {
      const { result } = await as(app)('PUT add-service-account', { accessKey, secretKey })
      expect(result).to.equal('XMinioIAMServiceAccountNotAllowed')
    }
    expect((await as(root)('PUT add-user?accessKey=chosen', newUser)).result).to.equal('XMinioInvalidIAMCredentials')
    const keys = await machine('one').withStore(({ access }) => access.keys.children('app'))
    expect(keys.map(({ accessKeyId }) => accessKeyId)).to.eql(ids)
  })

  it('disables a service account without those that were made with it', async () => {
    const chosen = as({ accessKeyId: 'chosen', secretAccessKey: 'a-secret' })
    expect((await chosen('PUT add-service-account', { accessKey: 'child' })).result).to.equal('ok')
    for (const [newStatus, expected] of [
      ['off', ['chosen']],
      ['on', []],
    ] as const) {
      expect((await as(root)('POST update-service-account?accessKey=chosen', { newStatus })).result).to.equal('ok')
      const keys = await machine('one').withStore(({ access }) => access.keys.list('app'))
      expect(keys.filter(({ disabled }) => disabled).map(({ accessKeyId }) => accessKeyId)).to.eql(expected)
    }
  })

  it('cuts no key loose from the key that made it', async () => {
    const children = () => machine('one').withStore(({ access }) => access.keys.children('app'))
    const before = await children()
    const line = `POST update-service-account?accessKey=${before[0]!.accessKeyId}`
    expect((await as(root)(line, { newSecretKey: 'another secret' })).result).to.equal('NotImplemented')
    expect(await children()).to.eql(before)
  })
})
