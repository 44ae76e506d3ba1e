/** What `holdfast address set` accepts, and which URLs follow. Nothing here uses a network. */

import { expect } from 'chai'
import { checkedSetting } from '../../../src/core/endpoint/checks.ts'
import { judgeChecks } from '../../../src/core/endpoint/verdict.ts'
import { linkEndpoint } from '../../../src/main/server/endpoint/console-links.ts'
import {
  type EndpointCheck,
  type EndpointSetting,
  noEndpoint,
  publicUrls,
} from '../../../src/model/endpoint/setting.ts'
import { checkAddress } from '../../../src/server/endpoint/address-check.ts'
import { bucketUrl, type S3Call } from '../../../src/gateway/s3/call.ts'

const ports = { s3Tls: true, s3Port: 7480, consolePort: 7490 }
const setting = (parts: Partial<EndpointSetting>): EndpointSetting => checkedSetting({ ...noEndpoint, ...parts })

describe('the endpoint setting', () => {
  it('has one spelling for each part', () => {
    expect(setting({ address: '[FD00:0::0A]', name: 'Bücher.Example.', url: 'HTTPS://S3.example:443/' })).to.include({
      address: 'fd00::a',
      name: 'xn--bcher-kva.example',
      url: 'https://s3.example',
    })
  })

  it('refuses what no client could use, and repeats no password', () => {
    const refused = {
      address:
        '127.0.0.2 ::1 :: 0.0.0.0 169.254.1.1 fe80::1 fd00::1%eth0 224.0.0.18 ff02::1 255.255.255.255 10.0.0.010 10.0.0.9/24 10.0.0.9:80 ::ffff:a00:9 s3.example 10.0.0.9\n',
      name: '10.0.0.9 7480 *.example a..b -a a:80 https://a a/b a\nb .',
      url: 's3.example ftp://a https:// https://a/s3 https://a?b https://a#b https://a:0 https://0.0.0.0 https://a$(b) https://u:SECRET@a',
      consoleUrl: 'http://a https://a/ui',
    }
    for (const [part, texts] of Object.entries(refused)) {
      for (const text of texts.split(' ')) {
        expect(() => setting({ [part]: text }), text)
          .to.throw(/^(?!.*SECRET)/)
          .with.property('code', 'INVALID_ARGUMENT')
      }
    }
    expect(() => setting({ url: 'https://a', consoleUrl: 'https://A:443' })).to.throw('cannot share')
    expect(() => setting({ trustedProxies: ['proxy'] })).to.throw('CIDR')
  })

  it('takes each URL from the setting, then a flag, then the name, then the address', () => {
    const urls = (parts: Partial<EndpointSetting>, url = ''): string =>
      Object.values(publicUrls(setting(parts), { url, consoleUrl: '' }, ports)).join(' ')
    expect(urls({ address: 'fd00::a' })).to.equal('https://[fd00::a]:7480 https://[fd00::a]:7490')
    expect(urls({ address: '10.0.0.9', name: 'n' })).to.equal('https://n:7480 https://n:7490')
    expect(urls({ name: 'n' }, 'http://f')).to.equal('http://f https://n:7490')
    expect(urls({ url: 'https://u' }, 'http://f')).to.equal('https://u https://u:7490')
  })

  it("links to the browser's host only if that is a name of this machine", () => {
    const endpoint = 'https://10.0.0.1:7480'
    const link = (host: string, url = ''): string =>
      linkEndpoint({ endpoint, consolePort: 7490 }, { url, linkUrl: endpoint }, host)
    expect(link('nas.example:7490')).to.equal('https://nas.example:7480')
    for (const host of ['localhost:7490', '127.0.0.1:7490', 'proxy.example', 'proxy.example:8443'])
      expect(link(host)).to.equal(endpoint)
    expect(link('nas.example:7490', 'https://s3.example')).to.equal('https://s3.example')
  })

  it('starts a Location that names the bucket once, also in virtual-host style', () => {
    const call = { origin: 'https://photos.s3.example', isVirtualHost: true, bucketName: 'photos' } as S3Call
    expect(bucketUrl(call)).to.equal('https://photos.s3.example')
    expect(bucketUrl({ ...call, publicUrl: () => 'https://files.example' })).to.equal('https://files.example/photos')
  })

  it('is checked against the networks of a machine, which probes only a new address within them', async () => {
    const probed: string[] = []
    const answers = async (address: string): Promise<boolean> => probed.push(address) > 0 && address === '10.0.0.7'
    const networks = ['10.0.0.1/23', '10.0.0.9/32', 'fd00::1/64']
    const found = async (address: string, isNew = true, listen = '0.0.0.0'): Promise<string> =>
      Object.keys(await checkAddress(address, isNew, { listen, networks, answers })).join()
    for (const address of ['10.0.0.1', '10.0.0.0', '10.0.1.255', 'fd00::a'])
      expect(await found(address), address).to.equal('problem')
    expect(await found('10.0.0.8', true, '10.0.0.1')).to.equal('problem')
    expect(await found('10.0.2.1')).to.equal('unfit')
    expect([await found('10.0.0.9'), await found('10.0.0.9', false)]).to.eql(['doubt', ''])
    expect(probed).to.eql([])
    expect([await found('10.0.0.7'), await found('10.0.0.255'), await found('fd00::a', true, '::')]).to.eql([
      'doubt',
      '',
      '',
    ])
  })

  it('needs one server that can hold the address, and force overrides only a doubt', () => {
    const judge = (force: boolean, ...all: Partial<EndpointCheck>[]): string[] =>
      judgeChecks(
        setting({ address: '10.0.0.9' }),
        all.map((one, at) => [`m${at}`, { ports, warnings: [], ...one }]),
        force,
      )
    expect(judge(false, {}, { unfit: 'far' })).to.eql(['machine m1: far'])
    expect(judge(true, { doubt: 'used' })).to.eql(['machine m0: used'])
    expect(() => judge(false, {}, { doubt: 'used' })).to.throw('--force')
    expect(() => judge(true)).to.throw('no server answered')
    expect(() => judge(true, { unfit: 'far' }, { unfit: 'far' })).to.throw('machines m0, m1: far')
    expect(() => judge(true, {}, { problem: 'own' })).to.throw('m1: own')
    expect(() => judge(true, {}, { ports: { ...ports, s3Port: 9000 } })).to.throw('the same --port')
  })
})
