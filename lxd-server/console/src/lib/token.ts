/** Returns the text form of a join token or a trust token. */
export function encodeToken(token: object): string {
  return btoa(String.fromCharCode(...new TextEncoder().encode(JSON.stringify(token))));
}
