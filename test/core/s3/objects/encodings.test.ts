/** Keys, metadata, tags and ACLs survive their S3 encodings, and bad ones get an S3 error. */

import { validateHeaderName, validateHeaderValue } from 'node:http'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { aclXml, cannedAcl, grantsOfHeaders, grantsOfXml } from '../../../../src/core/s3/objects/acl.ts'
import { parseCopySource } from '../../../../src/core/s3/objects/copy-source.ts'
import { deleteListOf } from '../../../../src/core/s3/objects/delete-list.ts'
import { headerOfText, textOfHeader } from '../../../../src/core/s3/objects/header-text.ts'
import { continuationToken, keyEncoder, keyOfToken, pageLimitOf } from '../../../../src/core/s3/objects/listing.ts'
import { lockOfHeaders } from '../../../../src/core/s3/objects/lock.ts'
import { describedBy, describingHeaders, overriddenHeaders } from '../../../../src/core/s3/objects/metadata.ts'
import { taggingXml, tagsOfHeader, tagsOfXml } from '../../../../src/core/s3/objects/tags.ts'
import { parseXml } from '../../../../src/core/s3/request/xml-reader.ts'
import type { XmlElement } from '../../../../src/core/s3/xml.ts'
import { aclGroups, aclPermissions } from '../../../../src/model/objects/attributes.ts'
import { asHeader, outcomeOf } from './kit.ts'

const awkward = fc.constantFrom(
  ' ',
  '+',
  '%',
  '%41',
  '/',
  '&',
  '=',
  '<',
  '"',
  "'",
  '?versionId=',
  'é',
  '😀',
  '\uf7a0',
  'a',
  '__proto__',
)
const printable = fc.string({ unit: awkward, minLength: 1, maxLength: 8 })
const anyText = fc.oneof(printable, fc.string({ unit: 'binary' }), fc.string({ unit: 'binary-ascii' }))
const xml = (markup: string, root: string): XmlElement => parseXml(Buffer.from(markup), root)

describe('S3 metadata', () => {
  it('returns the bytes of any header value, UTF-8 or not', async () => {
    const byte = fc.integer({ min: 0x20, max: 0xff }).filter((one) => one !== 0x7f)
    const bytes = fc.array(byte).map((all) => String.fromCharCode(...all))
    await fc.assert(
      fc.property(fc.oneof(bytes, printable.map(asHeader)), (value) => {
        expect(headerOfText(textOfHeader(value))).to.equal(value)
      }),
      { numRuns: 1000 },
    )
    expect(textOfHeader(asHeader('Zoë 😀'))).to.equal('Zoë 😀')
  })

  it('makes only valid headers from whatever a native client stored', async () => {
    await fc.assert(
      fc.property(anyText, fc.dictionary(anyText, anyText), (contentType, metadata) => {
        const headers = describingHeaders({ contentType, metadata, headers: { expires: contentType } })
        for (const [name, value] of Object.entries(headers)) {
          validateHeaderName(name)
          validateHeaderValue(name, value!)
        }
        const shown = Object.keys(headers).filter((name) => name.startsWith('x-amz-meta-')).length
        expect(shown + Number(headers['x-amz-missing-meta'] ?? 0)).to.equal(Object.keys(metadata).length)
      }),
    )
    expect(headerOfText('a\r\nb')).to.equal('=?UTF-8?Q?a=0D=0Ab?=')
  })

  it('refuses line breaks in metadata and in response overrides, and metadata over 2 KiB', () => {
    expect(outcomeOf(() => describedBy({ 'x-amz-meta-a': 'b\r\nset-cookie: c' }))).to.equal('InvalidArgument')
    expect(outcomeOf(() => describedBy({ 'x-amz-meta-a: b': 'c' }))).to.equal('InvalidArgument')
    expect(outcomeOf(() => overriddenHeaders(new Map([['response-expires', 'a\nb: c']])))).to.equal('InvalidArgument')
    expect(describedBy({ 'x-amz-meta-a': 'b'.repeat(2047) }).metadata['a']).to.have.length(2047)
    expect(outcomeOf(() => describedBy({ 'x-amz-meta-a': 'b'.repeat(2048) }))).to.equal('MetadataTooLarge')
  })

  it('removes aws-chunked from the stored Content-Encoding', () => {
    const stored = ['aws-chunked', 'aws-chunked,gzip', 'deflate, gzip, aws-chunked'].map(
      (value) => describedBy({ 'content-encoding': value }).headers?.['content-encoding'],
    )
    expect(stored).to.deep.equal([undefined, 'gzip', 'deflate, gzip'])
  })
})

describe('S3 keys', () => {
  it('encodes a listed key so that URL decoders and form decoders both restore it', async () => {
    await fc.assert(
      fc.property(anyText, (key) => {
        const encoded = keyEncoder('url')(key)
        expect(encoded).to.match(/^[\w./*~%-]*$/)
        expect([decodeURIComponent(encoded), new URLSearchParams(`k=${encoded}`).get('k')]).to.deep.equal([key, key])
      }),
    )
    expect(keyEncoder('url')('a b+c/d')).to.equal('a%20b%2Bc/d')
  })

  it('makes URL-safe continuation tokens, and refuses others', async () => {
    await fc.assert(
      fc.property(anyText, (key) => {
        expect(continuationToken(key)).to.match(/^\w+$/)
        expect(keyOfToken(continuationToken(key))).to.equal(key)
      }),
    )
    for (const token of ['abc', 'k6', 'kff', 'kzz'])
      expect(
        outcomeOf(() => keyOfToken(token)),
        token,
      ).to.equal('InvalidArgument')
  })

  it('lowers max-keys to one page, and refuses what is not a count', () => {
    const limits = [undefined, '0', '5000', '-1', '1.5', '2147483648'].map((text) =>
      outcomeOf(() => pageLimitOf('max-keys', text)),
    )
    expect(limits).to.deep.equal([1000, 0, 1000, ...Array(3).fill('InvalidArgument')])
  })

  it('splits the version id off a copy source before decoding it once', async () => {
    await fc.assert(
      fc.property(printable, fc.constantFrom('', '/'), fc.constantFrom(undefined, 'null'), (key, slash, versionId) => {
        const header = `${slash}bucket/${encodeURIComponent(key)}${versionId ? `?versionId=${versionId}` : ''}`
        expect(parseCopySource(header)).to.deep.equal({ bucket: 'bucket', key, versionId })
      }),
    )
    expect(parseCopySource(asHeader('bucket/a+é')).key).to.equal('a+é')
    for (const header of ['', 'bucket', 'bucket/', 'bucket/%zz', 'bucket/%ff', 'bucket/a?versionId=']) {
      expect(
        outcomeOf(() => parseCopySource(header)),
        header,
      ).to.equal('InvalidArgument')
    }
  })

  it('keeps the spaces of the keys to delete, and refuses an element that it would ignore', () => {
    const parse = (inner: string): unknown =>
      outcomeOf(() => deleteListOf(xml(`<Delete>${inner}</Delete>`, 'Delete')).targets[0]?.key)
    expect(parse('<Object><Key> a </Key></Object>')).to.equal(' a ')
    for (const inner of [
      '',
      '<Object/>',
      '<Object><Key>a</Key><Etag>b</Etag></Object>',
      '<Object><Key>a</Key></Object>'.repeat(1001),
    ]) {
      expect(parse(inner)).to.equal('MalformedXML')
    }
  })
})

describe('S3 tags, ACLs and locks', () => {
  const ann = { name: 'ann', number: 1 }
  const bob = { name: 'bob', number: 2 }

  it('reads back tags from XML and from the header', async () => {
    await fc.assert(
      fc.property(fc.dictionary(printable, printable, { minKeys: 1, maxKeys: 10 }), (tags) => {
        expect(Object.entries(tagsOfXml(xml(taggingXml(tags).markup, 'Tagging')))).to.have.deep.members(
          Object.entries(tags),
        )
        const header = new URLSearchParams(Object.entries(tags)).toString()
        expect(Object.entries(tagsOfHeader(header)!)).to.have.deep.members(Object.entries(tags))
      }),
    )
  })

  it('accepts empty tagging, and refuses repeated, reserved, long and too many tags', () => {
    expect(tagsOfHeader('')).to.equal(undefined)
    for (const header of [
      'a=1&a=2',
      '=1',
      'aws:a=1',
      `${'k'.repeat(129)}=1`,
      `a=${'v'.repeat(257)}`,
      'a=%0A',
      'a&b&c&d&e&f&g&h&i&j&k',
    ]) {
      expect(
        outcomeOf(() => tagsOfHeader(header)),
        header,
      ).to.equal('InvalidTag')
    }
  })

  it('reads back the ACLs that it writes', async () => {
    const grant = fc.record({
      grantee: fc.constantFrom(ann, bob, ...aclGroups),
      permission: fc.constantFrom(...aclPermissions),
    })
    await fc.assert(
      fc.property(fc.array(grant), (acl) => {
        const { owner, grants } = grantsOfXml(xml(aclXml(ann, acl).markup, 'AccessControlPolicy'))
        expect(owner).to.equal('ann')
        expect(grants).to.have.deep.members(
          acl.map(({ grantee, permission }) => ({
            grantee: typeof grantee === 'string' ? grantee : { name: grantee.name },
            permission,
          })),
        )
      }),
    )
  })

  it('reads canned ACLs and grant headers', () => {
    expect(cannedAcl('bucket-owner-read', bob, ann)).to.deep.equal([
      { grantee: ann, permission: 'READ' },
      { grantee: bob, permission: 'FULL_CONTROL' },
    ])
    const headers = { 'x-amz-grant-read-acp': 'id=ann, uri="http://acs.amazonaws.com/groups/global/AllUsers"' }
    expect(grantsOfHeaders(headers)?.map(({ grantee }) => grantee)).to.deep.equal([{ name: 'ann' }, 'AllUsers'])
    expect(outcomeOf(() => cannedAcl('constructor', ann, ann))).to.equal('InvalidArgument')
  })

  it('needs a lock mode and a future date together', () => {
    const lock = (mode?: string, until?: string): unknown =>
      outcomeOf(
        () =>
          lockOfHeaders({ 'x-amz-object-lock-mode': mode, 'x-amz-object-lock-retain-until-date': until }, 1000)
            .retention,
      )
    expect(lock('COMPLIANCE', '1970-01-01T00:00:01.5Z')).to.deep.equal({ mode: 'COMPLIANCE', untilMs: 1500 })
    const refused = [
      lock('COMPLIANCE'),
      lock(undefined, '2030-01-01T00:00:00Z'),
      lock('GOVERNANCE', '1970-01-01T00:00:01Z'),
    ]
    expect(refused).to.deep.equal(Array(3).fill('InvalidArgument'))
  })

  it('throws nothing but S3 errors for any header value', async () => {
    await fc.assert(
      fc.property(anyText, (text) => {
        const value = asHeader(text)
        outcomeOf(() => tagsOfHeader(value))
        outcomeOf(() => parseCopySource(value))
        outcomeOf(() => keyOfToken(`k${value}`))
        outcomeOf(() => grantsOfHeaders({ 'x-amz-grant-read': value }))
        outcomeOf(() => describedBy({ [`x-amz-meta-${value}`]: value, 'content-encoding': value }))
        outcomeOf(() =>
          lockOfHeaders({ 'x-amz-object-lock-mode': 'GOVERNANCE', 'x-amz-object-lock-retain-until-date': value }, 0),
        )
      }),
      { numRuns: 1000 },
    )
  })
})
