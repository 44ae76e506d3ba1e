/** The files and variables with which the SDKs of each language trust the cluster's CA, and still trust the public ones. */

import { createHash } from 'node:crypto'

const certificatePattern = /-----BEGIN CERTIFICATE-----([^-]+)-----END CERTIFICATE-----/g

/**
 * bash and zsh name the file that they read. Other shells name only the outer script. A wrong path in SSL_CERT_FILE would
 * make the shell's other programs distrust every server.
 */
export const trustScript = `holdfast_dir="$(CDPATH= cd -- "$(dirname -- "\${BASH_SOURCE:-$0}")" && pwd)"
export AWS_CA_BUNDLE="$holdfast_dir/ca-bundle.pem"
if [ -f "$AWS_CA_BUNDLE" ]; then
  export SSL_CERT_FILE="$AWS_CA_BUNDLE" NODE_EXTRA_CA_CERTS="$AWS_CA_BUNDLE" CURL_CA_BUNDLE="$AWS_CA_BUNDLE"
  export JAVA_TOOL_OPTIONS="\${JAVA_TOOL_OPTIONS:+$JAVA_TOOL_OPTIONS }-Djavax.net.ssl.trustStore=\\"$holdfast_dir/truststore.jks\\""
  export PHP_INI_SCAN_DIR="\${PHP_INI_SCAN_DIR-}:$holdfast_dir"
else
  echo "$AWS_CA_BUNDLE is missing: read env with bash, or set AWS_CA_BUNDLE" >&2
fi
unset holdfast_dir`

/**
 * What `trustScript` sets, for a directory at `path`, which has no space. libcurl itself reads no variable, but many of its
 * programs pass on CURL_CA_BUNDLE, and Python's requests reads it too.
 */
export function trustVariables(path: string): Record<string, string> {
  const bundle = `${path}/ca-bundle.pem`
  return {
    AWS_CA_BUNDLE: bundle,
    SSL_CERT_FILE: bundle,
    NODE_EXTRA_CA_CERTS: bundle,
    CURL_CA_BUNDLE: bundle,
    JAVA_TOOL_OPTIONS: `-Djavax.net.ssl.trustStore=${path}/truststore.jks`,
    // The empty first entry stands for PHP's own directory.
    PHP_INI_SCAN_DIR: `:${path}`,
  }
}

function integer(bytes: number, value: number): Buffer {
  const buffer = Buffer.alloc(bytes)
  buffer.writeUIntBE(value, 0, bytes)
  return buffer
}

function withLength(bytes: number, content: Buffer): Buffer {
  return Buffer.concat([integer(bytes, content.length), content])
}

/** A JKS key store of trusted certificates. It has Java's usual password, which a reader may leave out. */
function javaTrustStore(certificates: readonly Buffer[]): Buffer {
  const [magic, version, trustedCertificate] = [0xfeedfeed, 2, 2]
  const entries = certificates.flatMap((der, at) => [
    integer(4, trustedCertificate),
    withLength(2, Buffer.from(`ca-${at}`)),
    // The time of creation.
    Buffer.alloc(8),
    withLength(2, Buffer.from('X.509')),
    withLength(4, der),
  ])
  const body = Buffer.concat([integer(4, magic), integer(4, version), integer(4, certificates.length), ...entries])
  // The format fixes this salt.
  const password = Buffer.from('changeit', 'utf16le').swap16()
  return Buffer.concat([body, createHash('sha1').update(password).update('Mighty Aphrodite').update(body).digest()])
}

/** By file name. Both arguments are PEM text. */
export function trustFiles(ca: string, publicCas: string): Record<string, string | Buffer> {
  const all = [...`${ca}\n${publicCas}`.matchAll(certificatePattern)]
  const distinct = new Map(all.map(([pem, base64 = '']) => [base64.replace(/\s/g, ''), pem]))
  return {
    'ca.pem': ca,
    'ca-bundle.pem': `${[...distinct.values()].join('\n')}\n`,
    'truststore.jks': javaTrustStore([...distinct.keys()].map((base64) => Buffer.from(base64, 'base64'))),
    'ca.ini': '; PHP reads this file.\ncurl.cainfo = "${AWS_CA_BUNDLE}"\nopenssl.cafile = "${AWS_CA_BUNDLE}"\n',
  }
}
