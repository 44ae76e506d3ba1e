/** The console's routes for archives and new keys, over a fake cluster. test/long/console/console-first-day.test.ts has a real one. */

import { expect } from 'chai'
import { unzipSync } from 'fflate'
import { clientFiles } from '../../src/cli/access/client-files.ts'
import type { ConsoleOptions } from '../../src/console/console.ts'
import type { ClientSettings, CreatedKey, PointsPage, TaskView } from '../../src/console/protocol.ts'
import { StoreError } from '../../src/model/errors.ts'
import { s3Env } from '../../src/main/replicator/s3-env.ts'
import { fakeStore, LoginKit } from '../support/console.ts'

const pem = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'
const key = { accessKeyId: 'HFREMOTEREMOTEREMOTE', secretAccessKey: 'the-secret-of-the-key' }

describe('console: the first day', () => {
  let kit: LoginKit
  let calls: string[]

  function open(
    answers: Readonly<Record<string, (...parameters: never[]) => unknown>>,
    options: Partial<ConsoleOptions> = {},
  ): void {
    calls = []
    const store = fakeStore((name, ...parameters) => {
      if (name === 'admin.status') return Promise.resolve({ nodes: [], chunks: {}, repair: {}, meta: [] })
      calls.push(name)
      return answers[name]?.(...(parameters as never[])) ?? Promise.reject(new StoreError('INTERNAL', name))
    })
    const remotes = { connect: () => Promise.reject(new Error('unused')), s3Env: async () => s3Env() }
    kit = new LoginKit({ cluster: { store, readOnly: false, remotes }, ...options })
  }

  async function ask<T>(method: string, url: string, body: object = {}): Promise<T> {
    const answer = await kit.page(method, url, { body })
    expect(answer.status, String(answer.body)).to.equal(200)
    return JSON.parse(String(answer.body)) as T
  }

  afterEach(() => kit.console.close())

  describe('archives', () => {
    const archive = { kind: 'archive', name: 'main', holder: 'm1', state: '{"unreadablePoints":2}' }
    const list = async (): Promise<unknown> => ({ jobs: [archive] })

    it('needs every right that the cluster demands for an archive', async () => {
      kit = new LoginKit()
      const rights = ['holdfast:ManageJobs', 'holdfast:Backup', 'holdfast:ManageAccess']
      for (const lacking of rights) {
        const session = await kit.login(
          'ann',
          rights.filter((right) => right !== lacking),
        )
        const body = { kind: 'directory', to: '/mnt/nas' }
        const answer = await kit.page('POST', '/api/archives/add', { ...session, body })
        expect([answer.status, String(answer.body).includes(lacking)]).to.deep.equal([403, true])
      }
      expect(kit.calls).to.deep.equal([])
    })

    it('refuses bad input before it calls the cluster, and repeats no secret', async () => {
      open({})
      const store = { kind: 's3', to: 'https://localhost/vault', ...key }
      const get = { archive: 'main', point: 'latest', bucket: 'photos', into: 'back' }
      for (const [action, body] of [
        ['add', { kind: 'directory', to: 'nas' }],
        ['add', { kind: 'directory', to: '/mnt/../etc' }],
        ['add', { ...store, kind: 'directory' }],
        ['add', { kind: 'directory', to: '/mnt/nas', every: 'often' }],
        ['add', { ...store, to: '/mnt/nas' }],
        ['add', { ...store, to: 'https://localhost' }],
        ['add', { ...store, to: `https://id:${key.secretAccessKey}@localhost/vault` }],
        ['add', { ...store, ca: '/etc/hostname' }],
        ['add', { ...store, accessKeyId: ' ', awsProfile: 'default' }],
        ['get', { ...get, into: 'Not/A/Bucket' }],
        ['get', { ...get, bucket: 'photos/2026' }],
        ['get', { ...get, point: '' }],
      ] as const) {
        const answer = await kit.page('POST', `/api/archives/${action}`, { body })
        expect(answer.status, JSON.stringify(body)).to.equal(400)
        expect(String(answer.body)).not.to.include(key.secretAccessKey)
      }
      expect(calls).to.deep.equal([])
    })

    it('lists the points page by page, the newest first', async () => {
      async function* notes(): AsyncGenerator<object> {
        for (let sequence = 1; sequence <= 30; sequence++)
          yield { data: JSON.stringify({ id: `p${sequence}`, sequence, state: 'complete' }) }
      }
      open({ 'admin.jobs.list': list, 'admin.jobs.notes': notes })
      const first = await ask<PointsPage>('GET', '/api/archives/points?archive=main')
      const second = await ask<PointsPage>('GET', `/api/archives/points?archive=main&skip=${first.points.length}`)
      expect([first.total, first.unreadable, first.points.length < 30]).to.deep.equal([30, 2, true])
      expect([...first.points, ...second.points].map(({ id }) => id)).to.deep.equal(
        Array.from({ length: 30 }, (_, at) => `p${30 - at}`),
      )
    })

    it('names the files that did not arrive, and does not call that restore done', async () => {
      const found = { kind: 'bucket', point: 'p1', timeMs: 0, items: 2, bytes: 2 }
      const parked = { count: 1, dropped: 0, bytes: 1 }
      async function* notes(): AsyncGenerator<object> {
        yield { key: 'lost.jpg', versionId: 'null', reason: 'damaged' }
      }
      open({
        'admin.jobs.get': async () => ({ state: JSON.stringify({ hasEnded: true, found }), notes: { parked } }),
        'admin.jobs.notes': notes,
        'admin.jobs.remove': async () => undefined,
      })
      const task = await ask<TaskView>('POST', '/api/archives/result', { into: 'back' })
      expect(task).to.include({ state: 'warned', bucket: 'back' })
      expect(task.output).to.include('lost.jpg').and.include('1 version did not arrive')
    })
  })

  describe('a new key', () => {
    const add = async (): Promise<unknown> => ({ ...key, name: 'app' })
    const answers = { 'access.users.add': add, 'access.keys.add': add, 'access.keys.addOwn': add }
    const recorded = { endpoint: 'https://s3.example:7480', region: 'us-east-1', ca: pem }
    const portsOf = (settings: () => Promise<ClientSettings | undefined>): Partial<ConsoleOptions> => ({
      clients: { recorded: settings, clusterCa: () => pem, publicCas: () => '' },
      gateway: () => ({ endpoint: 'https://0.0.0.0:7480' }),
      names: new Set(['nas.example']),
    })

    for (const path of ['/api/user/add', '/api/key/add', '/api/own-key/add']) {
      it(`comes from ${path} with the files of "user add --save"`, async () => {
        open(
          answers,
          portsOf(async () => recorded),
        )
        const { client } = await ask<CreatedKey>('POST', path, { user: 'app' })
        expect(client).to.include({ ...recorded, isBrowserHost: false })
        const files = Object.entries(unzipSync(Buffer.from(client?.folder.zip ?? '', 'base64')))
        expect(files.map(([name, content]) => [name, Buffer.from(content)])).to.deep.equal(
          clientFiles({ ...recorded, user: 'app', key, publicCas: '' }).map(({ name, content }) => [
            `holdfast-app/${name}`,
            content,
          ]),
        )
      })
    }

    it("has the browser's host if the server knows only its loopback address", async () => {
      open(
        answers,
        portsOf(async () => ({ ...recorded, endpoint: 'https://127.0.0.1:7480' })),
      )
      const { body } = await kit.page('POST', '/api/own-key/add', { headers: { host: 'nas.example:7490' } })
      const { client } = JSON.parse(String(body)) as CreatedKey
      expect(client).to.include({ endpoint: 'https://nas.example:7480', ca: pem, isBrowserHost: true })
    })

    it('is shown even if the endpoint cannot be found', async () => {
      open(
        answers,
        portsOf(() => Promise.reject(new StoreError('IO', 'the file is gone'))),
      )
      expect(await ask('POST', '/api/user/add', { user: 'app' })).to.deep.equal({
        ...key,
        name: 'app',
        clientError: 'the file is gone',
      })
    })
  })
})
