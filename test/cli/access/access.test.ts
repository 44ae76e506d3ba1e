/** `user`, `key`, `policy` and `grant`, through the SDK, against a meta node in mode `off` without a master key. */

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdtemp, rename, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { expect } from 'chai'
import { parseExpiry } from '../../../src/cli/access/users.ts'
import type { Surroundings } from '../../../src/cli/context.ts'
import { connect, type KeyEntry, type NewKey, type UserEntry } from '../../../src/main/index.ts'
import { errorTable } from '../../../src/model/errors.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'
import { type LocalNode, startLocalNode } from '../../support/metadata/local-node.ts'
import { freePort } from '../../support/processes.ts'

describe('access commands of the command line', () => {
  let directory: string
  let address: string
  let local: LocalNode

  const run = (line: string, more: Partial<Surroundings> = {}): Promise<Said> =>
    runHoldfast(line.split(' '), { connect: (options) => connect({ ...options, meta: [address] }), ...more })
  async function ok(line: string): Promise<string> {
    const { code, out, err } = await run(line)
    expect(code, err).to.equal(0)
    return out
  }
  const json = async <T>(line: string): Promise<T> => JSON.parse(await ok(`${line} --json`)) as T
  async function fails(line: string, code: number, message: RegExp, more: Partial<Surroundings> = {}): Promise<string> {
    const said = await run(line, more)
    expect(said.err)
      .to.match(message)
      .and.match(/^holdfast: .*\n$/)
    expect([said.code, said.out]).to.deep.equal([code, ''])
    return said.err
  }

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-access-'))
    address = `127.0.0.1:${await freePort()}`
    local = await startLocalNode({ directory: join(directory, 'm1'), address })
  })

  after(async () => {
    await local?.stop()
    await rm(directory, { recursive: true, force: true })
  })

  describe('user add --bucket --save', () => {
    const clientVariables = async (): Promise<Record<string, string>> => {
      await writeFile(join(directory, 'ca'), 'the CA')
      return {
        AWS_ENDPOINT_URL: 'https://s3.example',
        AWS_SECRET_ACCESS_KEY: 'all',
        AWS_CA_BUNDLE: join(directory, 'ca'),
      }
    }

    it('makes the bucket, the grant and a directory that works elsewhere', async () => {
      const [saved, moved] = [join(directory, 'app'), join(directory, 'other place')]
      const add = `user add saver --bucket saved --save ${saved}`
      const { out, err } = await run(add, { clientVariables })
      expect(out, err).to.include('new bucket saved')
      await fails(add, errorTable.ALREADY_EXISTS.exit, /name a new directory/, { clientVariables })
      await rename(saved, moved)
      const script =
        '. "$1/env"; cd /; echo $AWS_ACCESS_KEY_ID; echo $AWS_SECRET_ACCESS_KEY; [ -s "$AWS_CA_BUNDLE" ] && cat "$(dirname "$AWS_CA_BUNDLE")/ca.pem"'
      const [id, secret = '', ca] = String(execFileSync('bash', ['-c', script, 'bash', moved])).split('\n')
      const user = (await json<UserEntry[]>('user ls')).find(({ name }) => name === 'saver')
      expect(user?.grants).to.deep.equal([{ level: 'write', bucket: 'saved', prefix: '' }])
      expect([id, ca, (await stat(join(moved, 'env'))).mode & 0o777]).to.deep.equal([
        user?.keys[0]?.accessKeyId,
        'the CA',
        0o600,
      ])
      expect(secret).to.have.length.above(16)
      expect(out).not.to.include(secret)
      await fails(add, errorTable.ALREADY_EXISTS.exit, /saver/, { clientVariables })
      expect(existsSync(saved)).to.equal(false)
      await ok('user rm saver')
    })

    it('leaves no user whose key could not be saved', async () => {
      const saved = join(directory, 'gone')
      const open: Surroundings['connect'] = async (options) => {
        await rm(saved, { recursive: true })
        return connect({ ...options, meta: [address] })
      }
      await fails(`user add lost --save ${saved}`, errorTable.IO.exit, /cannot write/, {
        clientVariables,
        connect: open,
      })
      await fails(`user add lost --save ${saved} --meta ${address}`, 2, /run it on a server/, { clientVariables })
      expect(await ok('user ls')).not.to.include('lost')
    })
  })

  it('adds a user, rotates its key and removes it, and shows a secret only once', async () => {
    const first = await json<NewKey>('user add ann --policy readonly --policy monitor')
    expect(first).to.have.all.keys('name', 'accessKeyId', 'secretAccessKey')
    expect(first.name).to.equal('ann')
    await fails('user add ann', 4, /already exists/)
    const added = await ok('key add ann --expires 2999-01-31')
    expect(added).to.match(/secret key +\S{40}\nexpires +2999-01-31 00:00:00 UTC/)
    expect(await ok('user ls')).to.match(/ann +2 +readonly, monitor +-/)
    for (const line of ['user ls', 'user ls --json', 'key ls', 'key ls ann --json']) {
      expect(await ok(line)).not.to.contain(first.secretAccessKey)
    }
    for (const verb of ['revoke', 'revoke --keep-children', 'disable', 'enable']) {
      const message = await fails(`key ${verb} ${first.secretAccessKey}`, 2, /id is not valid/)
      expect(message).not.to.contain(first.secretAccessKey)
    }
    await ok(`key revoke ${first.accessKeyId}`)
    await fails(`key revoke ${first.accessKeyId}`, 3, /no access key has this id/)
    const [left, ...others] = await json<KeyEntry[]>('key ls ann')
    expect(left).to.include({ user: 'ann', expiresMs: Date.parse('2999-01-31'), canSign: false })
    expect(others).to.deep.equal([])
    await ok('user rm ann')
    await fails('key ls ann', 3, /user "ann" does not exist/)
  })

  it('stores, attaches, checks and removes a policy', async () => {
    const file = join(directory, 'policy.json')
    const outside = { NotIpAddress: { 'aws:SourceIp': '10.0.0.0/8' } }
    const document = {
      Statement: [
        { Sid: 'Home\u009b', Effect: 'Allow', Action: 's3:*', Resource: 'arn:aws:s3:::home/${aws:username}/*' },
        { Sid: 'Office', Effect: 'Deny', Action: 's3:DeleteObject', Resource: '*', Condition: outside },
      ],
    }
    await writeFile(file, JSON.stringify(document))
    await ok('user add bob')
    await ok(`policy put home ${file}`)
    const shown = await ok('policy get home')
    expect(JSON.parse(shown)).to.deep.equal(document)
    expect(shown).not.to.contain('\u009b')
    expect(await ok('policy ls')).to.match(/admin +built in\nhome +custom\n/)
    await fails('policy attach bob home', 3, /"bob" is a user and "home" is a policy: give the policy first/)
    await ok('policy attach home bob')
    expect(await ok('policy check bob s3:GetObject home/bob/a')).to.match(/^allowed by policy home:\n.*"Sid": "Home/s)
    expect(await ok('policy check bob s3:GetObject arn:aws:s3:::home/ann/a')).to.match(/^denied: no policy or grant/)
    expect(await ok('policy check bob s3:DeleteObject home/bob/a')).to.match(/^denied by policy home:\n.*"Office"/s)
    expect(await json('policy check bob s3:deleteobject home/bob/a --context aws:sourceip=10.0.0.1')).to.include({
      allowed: true,
      reason: 'allowed',
      policy: 'home',
    })
    expect(await json('policy check bob holdfast:Monitor')).to.include({ allowed: false, policy: null })
    await fails('policy check bob s3:GetObjcet home/a', 2, /did you mean s3:GetObject/)
    await fails('policy check bob s3:GetObject home', 2, /applies to an object/)
    await fails('policy check bob s3:GetObject home/a --context aws:Nothing=1', 2, /condition key .* is unknown/)
    await fails('policy rm home', 4, /attached to 1 user/)
    await ok('policy detach home bob')
    await ok('policy rm home')
    await fails('policy get home', 3, /does not exist/)
  })

  it('refuses a malformed, missing or endless policy', async () => {
    const stdin = (text: string, times: number): Partial<Surroundings> => ({
      stdin: (async function* () {
        for (let i = 0; i < times; i++) yield text
      })(),
    })
    await fails('policy put p -', 2, /at Statement\.Effect: expected/, stdin('{"Statement": {}}', 1))
    await fails('policy put p -', 2, /too large: use at most 20480 bytes/, stdin(' '.repeat(1000), Infinity))
    expect((await run(`policy put p ${join(directory, 'none.json')}`)).err).to.match(/none\.json/)
    await fails('policy get p', 3, /does not exist/)
  })

  it('grants rights on a prefix, replaces them and takes them away', async () => {
    const may = async (request: string): Promise<boolean> =>
      (await json<{ allowed: boolean }>(`policy check cat ${request}`)).allowed
    await ok('user add cat')
    await ok('grant cat write photos/2030/')
    expect(await ok('policy check cat s3:ListBucket photos/2030/')).to.match(/^allowed by grant write photos\/2030\/:/)
    expect([await may('s3:PutObject photos/2030/a'), await may('s3:ListBucket photos')]).to.deep.equal([true, false])
    await ok('grant cat read photos/2030/')
    expect([await may('s3:PutObject photos/2030/a'), await may('s3:GetObject photos/2030/a')]).to.deep.equal([
      false,
      true,
    ])
    await fails('grant cat none photos', 3, /has no grant on "photos"/)
    await fails('grant cat all photos', 2, /use read, write, lock, full or none/)
    await ok('grant cat none photos/2030/')
    expect(await may('s3:GetObject photos/2030/a')).to.equal(false)
    expect((await run('grant cat read photos/*')).err).to.match(/warning: .* literal text/)
  })

  it('lists more users than fit in one page', async () => {
    const names = Array.from({ length: 300 }, (_, i) => `many${i}`)
    await Promise.all(names.map((name) => local.store.access.users.add(name)))
    const listed = (await json<UserEntry[]>('user ls')).map(({ name }) => name)
    expect(listed.filter((name) => name.startsWith('many'))).to.deep.equal(names.toSorted())
  })

  it('says that a cluster in mode off checks nothing', async () => {
    expect(await ok('whoami')).to.match(/caller +anonymous\nsecurity mode +off/)
  })

  it('reads an expiry as a duration or a date in UTC', () => {
    expect(['90d', '1970-01-02', '1970-01-01T02:00+01:00'].map((text) => parseExpiry(text, 5))).to.deep.equal([
      90 * 86_400_000 + 5,
      86_400_000,
      3_600_000,
    ])
    for (const text of ['90', 'soon', '2030-02-30', '1970-01-01', '0s'])
      expect(() => parseExpiry(text, 5), text).to.throw('--expires')
  })

  it('manages a group and a user without a key', async () => {
    await ok('group add dev --policy monitor')
    await ok('user add gus --no-key --group dev')
    await ok('group grant dev write builds')
    expect(await ok('group show dev')).to.match(/dev +1 +monitor +write builds\n\ngus\n/)
    expect(await ok('policy check gus s3:PutObject builds/a')).to.contain('allowed by grant write builds of group dev')
    await ok('user disable gus')
    expect(await ok('user ls')).to.match(/gus \(disabled\) +0 .* dev\n/)
    expect(await ok('policy check gus s3:PutObject builds/a')).to.equal('denied: the user is disabled\n')
    await ok('group rm-user dev gus')
    await ok('group rm dev')
    await fails('group attach dev monitor', 3, /group "dev" does not exist/)
    await fails('key add', 2, /secured cluster/)
  })

  it('imports a key of MinIO from stdin, and does not print its secret', async () => {
    const line = 'user add ida --import ida@example.org'
    const secret = () => ({ stdin: Readable.from(['minio123\r\n']) })
    await fails(line, 2, /--allow-short-secret/, secret())
    for (let round = 0; round < 2; round++) {
      const { out } = await run(`${line} --allow-short-secret`, secret())
      expect(out).to.contain('imported key ida@example.org').and.not.contain('minio123')
    }
    await ok('key disable ida@example.org')
    expect(await ok('key ls ida')).to.match(/ida@example.org .* disabled\n/)
  })
})
