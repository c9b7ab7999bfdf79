<?php

/**
 * Forwards the browser's IP address to the IMAP server, so that limits and logs apply per client instead of to the
 * webmail as a whole. Facteur trusts it if `imap.client_address_from` includes the Roundcube host.
 */
class client_address extends rcube_plugin
{
    public function init()
    {
        $this->add_hook('storage_connect', [$this, 'name_client']);
    }

    public function name_client($connection)
    {
        $fields = ['x-originating-ip' => rcube_utils::remote_addr()];
        // Behind a reverse proxy, the port is the proxy's.
        if ($fields['x-originating-ip'] === ($_SERVER['REMOTE_ADDR'] ?? null) && !empty($_SERVER['REMOTE_PORT'])) {
            $fields['x-originating-port'] = (string) $_SERVER['REMOTE_PORT'];
        }
        // `ident` is sent after login, which is too late.
        return ['preauth_ident' => $fields];
    }
}
