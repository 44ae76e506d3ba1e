/** Downloads, uploads and the parameters of the console's actions. */

import { validateHeaderValue } from 'node:http'
import { expect } from 'chai'
import { clusterActions } from '../../src/model/access/actions.ts'
import { StoreError } from '../../src/model/errors.ts'
import type { WebDownload } from '../../src/ports/web.ts'
import { LoginKit, type RequestParts } from '../support/console.ts'

describe('console: actions', () => {
  let kit: LoginKit
  let admin: RequestParts
  let reads: number

  async function* content(): AsyncGenerator<Uint8Array> {
    reads++
    try {
      yield Buffer.from('<script>')
      yield Buffer.from('</script>')
    } finally {
      reads--
    }
  }

  beforeEach(async () => {
    kit = new LoginKit()
    reads = 0
    admin = await kit.login('admin', Object.keys(clusterActions))
    kit.onCall = () => ({ length: 17, contentType: 'text/html', stream: content })
  })

  afterEach(() => kit.console.close())

  async function download(key: string): Promise<WebDownload> {
    const url = `/api/download?${new URLSearchParams({ bucket: 'abc', key })}`
    return (await kit.ask('GET', url, { ...admin, signal: new AbortController().signal })) as WebDownload
  }

  it("links to the browser's host if the gateway's address is a wildcard", async () => {
    const own = new LoginKit({ names: new Set(['nas']), gateway: () => ({ endpoint: 'http://0.0.0.0:7480' }) })
    own.onCall = () => ({})
    const { headers } = await own.login('ann')
    const body = { bucket: 'abc', key: 'cat', seconds: '60' }
    const page = await own.page('POST', '/api/object/share', { headers: { ...headers, host: 'nas:7490' }, body })
    await own.console.close()
    expect(String(page.body)).to.match(/"url":"http:\/\/nas:7480\/abc\/cat\?/)
  })

  it('stops reading the bursts of a large bucket when the browser stops waiting', async () => {
    const browser = new AbortController()
    let wasStopped = false
    kit.onCall = (name, _scope, options) => {
      if (name === 'undo.scopes') return [{ removedMs: 0 }]
      browser.abort()
      wasStopped = (options as { signal: AbortSignal }).signal.aborted
      return {}
    }
    await kit.ask('GET', '/api/undo/bursts?bucket=abc', { ...admin, signal: browser.signal })
    expect(wasStopped).to.equal(true)
  })

  it('sends a stored HTML file as an attachment that cannot run', async () => {
    const { headers, pieces } = await download('site/index.html')
    expect(headers).to.include({ 'content-type': 'application/octet-stream', 'x-content-type-options': 'nosniff' })
    expect(headers['content-disposition']).to.equal(`attachment; filename="index.html"; filename*=UTF-8''index.html`)
    expect(headers['content-security-policy']).to.match(/^sandbox; default-src 'none'/)
    let text = ''
    for await (const piece of pieces) text += String(piece)
    expect(text).to.equal('<script></script>')
  })

  it('keeps any file name inside its header', async () => {
    for (const [name, saved] of [
      ['a"; filename="b.html', 'a"; filename="b.html'],
      ['a\r\nset-cookie: x=y', 'a__set-cookie: x=y'],
      ["猫 🐈 (it's 100%*).svg", "猫 🐈 (it's 100%*).svg"],
      ['a\\b\u202efdp.exe', 'a_b_fdp.exe'],
    ] as const) {
      const header = (await download(name)).headers['content-disposition'] ?? ''
      validateHeaderValue('content-disposition', header)
      const [, encoded = ''] = /^attachment; filename="[^"\\;%]+"; filename\*=UTF-8''([\w.!~%-]+)$/.exec(header) ?? []
      expect(decodeURIComponent(encoded), header).to.equal(saved)
    }
  })

  it('answers with an error status if the first bytes cannot be read', async () => {
    const next = (): Promise<never> => Promise.reject(new StoreError('DATA_LOST', 'no replica'))
    kit.onCall = () => ({ length: 1, stream: () => ({ next }) })
    expect((await download('a')).status).to.equal(500)
  })

  it('runs 6 transfers of a user and 16 in total, and frees the slot and the read of an abandoned one', async () => {
    const requests: AbortController[] = []
    const start = async (session: RequestParts): Promise<number> => {
      const request = new AbortController()
      requests.push(request)
      return (await kit.page('GET', '/api/download?bucket=abc&key=a', { ...session, signal: request.signal })).status
    }
    const running: number[] = []
    for (const session of [admin, await kit.login('ann'), await kit.login('bob')]) {
      for (let i = 0; i < 7; i++) await start(session)
      running.push(reads)
    }
    expect([running, await start(admin)]).to.deep.equal([[6, 12, 16], 503])
    requests[0]?.abort()
    expect([await start(admin), reads]).to.deep.equal([200, 16])
  })

  it('replaces an object only on request', async () => {
    kit.onCall = (_name, _bucket, _key, _body, options) => options
    const put = async (more: string) =>
      JSON.parse(String((await kit.page('PUT', `/api/upload?bucket=abc&key=a${more}`, admin)).body))
    expect([(await put('')).ifAbsent, (await put('&replace=true')).ifAbsent]).to.deep.equal([true, false])
  })

  it('refuses malformed parameters before it asks the cluster', async () => {
    for (const [path, body, message] of [
      ['/api/object/delete', { bucket: '.volumes', key: 'vm/head' }, 'is reserved'],
      ['/api/quota', { bucket: 'abc', bytes: '0' }, 'use 1 or more'],
      ['/api/quota', { bucket: 'abc', bytes: 'much' }, 'is not a size'],
      ['/api/quota', { bucket: 'abc', objects: '-1' }, 'use 1 or more'],
      ['/api/quota', { bytes: '1GiB' }, 'no bucket parameter'],
      ['/api/node/maintenance', { node: 's1', for: '8d' }, 'out of range'],
      ['/api/node/drain', { node: 's1', force: 'no' }, 'neither true nor false'],
      ['/api/key/add', { user: 'ann', expires: '90' }, 'add a unit'],
      ['/api/grant', { user: 'ann', place: 'abc', level: 'all' }, 'is unknown'],
      ['/api/bucket/create', { bucket: ['abc'] }, 'not a string'],
      ['/api/bucket/create', 'null', 'not a JSON object'],
    ] as const) {
      const answer = await kit.page('POST', path, { ...admin, body })
      expect([answer.status, String(answer.body).includes(message)], String(answer.body)).to.deep.equal([400, true])
    }
    const long = { policy: 'p', document: 'x'.repeat(70_000) }
    expect((await kit.page('POST', '/api/policy/put', { ...admin, body: long })).status).to.equal(413)
    expect(kit.calls).to.deep.equal([])
  })
})
