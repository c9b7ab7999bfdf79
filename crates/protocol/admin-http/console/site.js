// What the server says in the page, and where the page is.

import { byId } from "./dom.js";

/** @typedef {{issuer: string, clientId: string, hasSecret: boolean, authorizationEndpoint: string?, tokenEndpoint: string?}} Provider */

/**
 * `client` is the address from which the server sees this browser.
 * @type {{selfService: boolean, isDemo: boolean, name: string, logo: string?, helpUrl: string?, provider: Provider?, client: string,
 *   sendsMail: boolean, allowsForwards: boolean, servers: {protocol: string, host: string, port: number, starttls: boolean}[]}}
 */
export const SITE = JSON.parse(byId("site").textContent);

/** A reverse proxy may publish `/console` and `/v1` under a common prefix. */
export const BASE_URL = location.origin + location.pathname.replace(/(\/console)?\/?$/, "");
