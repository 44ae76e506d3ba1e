/**
 * Removes secrets from a bug report, and bounds its size. The report's sources should hold none, so this is the second
 * defence, for free text such as an error that quotes its input.
 */

const hidden = '[redacted]'
const charactersMax = 2000
const itemsMax = 1000
/** A shorter text would match ordinary words. */
const secretLengthMin = 4

const url = /\b[a-z][a-z\d+]{1,15}:\/\/[^\s"<>\\]+/gi
const patterns = [
  /-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]*/g,
  /\bHF1W?\.[\da-f.]+/g,
  /\b[\da-f]{64,}\b/gi,
  /\beyJ[\w-]+\.[\w.-]+/g,
  /[\w.+%-]{1,64}@[a-z\d-]+\.[a-z\d.-]+/gi,
  /(?<=\b(?:Bearer|Basic) )[\w.+/=~-]{8,}/g,
  /(?<=(?:secret|password|token|signature|credential)\w{0,20}(?:=|":\s?"))[^\s"&]+/gi,
]
const secretField = /^(destination|target)$|secret|password|token$/i

/** The host of a webhook can be its whole secret, and a DNS error repeats it without the URL. */
function foreignHosts(value: unknown, ownHosts: ReadonlySet<string>): string[] {
  const text = JSON.stringify(value)
  const destinations = [...text.matchAll(/"destination":"([^" ]+)"/g)].map(([, host]) => `http://${host}`)
  return [...(text.match(url) ?? []), ...destinations]
    .map(hostOf)
    .filter((host) => /\.[a-z]/.test(host) && !ownHosts.has(host))
}

export function hostOf(address: string): string {
  return URL.canParse(address) ? new URL(address).hostname : ''
}

/** A copy of JSON data without `secrets`, URLs and anything that looks like a secret. `ownHosts` stay where they are no URL. */
export function redact(value: unknown, secrets: readonly string[], ownHosts: ReadonlySet<string>): unknown {
  const known = [...new Set([...secrets, ...foreignHosts(value, ownHosts)])]
    .filter(({ length }) => length >= secretLengthMin)
    .flatMap((secret) => [secret, JSON.stringify(secret).slice(1, -1)])
    .sort((a, b) => b.length - a.length)
  const ofText = (text: string): string => {
    const rest = [...known, url, ...patterns].reduce<string>((left, one) => left.replaceAll(one, hidden), text)
    // Only now, because half a secret would not be recognized.
    return rest.length > charactersMax ? `${rest.slice(0, charactersMax)}...` : rest
  }
  const walk = (one: unknown, name = ''): unknown => {
    if (typeof one === 'string') return one !== '' && secretField.test(name) ? hidden : ofText(one)
    if (typeof one !== 'object' || one === null) return one
    if (!Array.isArray(one))
      return Object.fromEntries(Object.entries(one).map(([key, field]) => [key, walk(field, key)]))
    const items = one.slice(0, itemsMax).map((item) => walk(item, name))
    return one.length > itemsMax ? [...items, `and ${one.length - itemsMax} more`] : items
  }
  return walk(value)
}
