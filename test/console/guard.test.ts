/** The console accepts requests from its own page and from programs, never from other sites. */

import { expect } from 'chai'
import { checkCaller } from '../../src/console/guard.ts'
import type { WebRequest } from '../../src/ports/web.ts'

const own = '127.0.0.1:7490'

function ask(headers: Record<string, string>, more: Partial<WebRequest> = {}): string {
  const request = {
    method: 'GET',
    path: '/api/state',
    headers: { host: own, ...headers },
  }
  try {
    checkCaller({ ...request, ...more }, new Set(['store.example']))
    return 'taken'
  } catch (error) {
    return (error as Error).message
  }
}

describe('console: request guard', () => {
  it('accepts IP addresses, localhost and allowed names on any port, but no name open to DNS rebinding', () => {
    for (const host of [own, 'localhost:7490', 'LOCALHOST', '[::1]:80', '10.0.0.7:1', 'store.example:7490']) {
      expect(ask({ host }), host).to.equal('taken')
    }
    for (const host of [
      '',
      'evil.example',
      'evil.example:7490',
      'localhost.evil.example',
      '127.0.0.1.evil.example',
      'a b',
    ]) {
      expect(ask({ host }), host).to.match(/does not answer to the name/)
    }
  })

  it('refuses pages of other origins, also those on another port of this machine', () => {
    expect(ask({ origin: `http://${own}` })).to.equal('taken')
    for (const origin of ['http://evil.example', 'null', 'http://127.0.0.1:8000', 'http://localhost:7490']) {
      expect(ask({ origin }), origin).to.match(/requests from origin .* are not allowed/)
    }
    for (const site of ['cross-site', 'same-site']) {
      expect(ask({ 'sec-fetch-site': site, 'sec-fetch-mode': 'no-cors' }), site).to.match(/cross-site requests/)
    }
  })

  it('lets a link on another site open the page, but not the API', () => {
    const link = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'navigate' }
    expect(ask(link, { path: '/' })).to.equal('taken')
    expect(ask(link)).to.match(/cross-site requests/)
    expect(ask(link, { path: '/', method: 'POST' })).to.match(/cross-site requests/)
  })

  it('accepts changes only as JSON, which an HTML form cannot send', () => {
    const method = 'POST'
    expect(ask({ 'content-type': 'application/json' }, { method })).to.equal('taken')
    expect(ask({ 'content-type': 'text/plain' }, { method })).to.match(/application\/json/)
    expect(ask({}, { method })).to.match(/application\/json/)
  })
})
