<?php
// Threads, sorts and searches with Horde's IMAP library after UTF8=ACCEPT, and resumes its QRESYNC cache.

error_reporting(E_ALL & ~E_DEPRECATED);
spl_autoload_register(function ($class) {
    if ($file = stream_resolve_include_path(strtr($class, '_\\', '//') . '.php')) {
        require $file;
    }
});

function connect($cache = null)
{
    return new Horde_Imap_Client_Socket(array_filter([
        'hostspec' => '127.0.0.1',
        'port' => getenv('IMAP_PORT'),
        'username' => getenv('MAIL_USER'),
        'password' => getenv('MAIL_PASSWORD'),
        'cache' => $cache ? ['backend' => $cache] : null,
    ]));
}

function check($name, $found, $expected)
{
    if ($found !== $expected) {
        fwrite(STDERR, "$name: " . json_encode($found) . ', not ' . json_encode($expected) . "\n");
        exit(1);
    }
}

function append($client, $id, $subject, $header = '')
{
    $subject = '=?UTF-8?B?' . base64_encode($subject) . '?=';
    // Horde would send fewer than 100 bytes as a quoted string, which is no valid APPEND.
    $body = str_repeat("Grüße\r\n", 20);
    $client->append('INBOX', [['data' => "Message-ID: <$id@example.org>\r\nSubject: $subject\r\n$header\r\n$body"]]);
}

function threads($client, $query)
{
    $threads = $client->thread('INBOX', ['criteria' => Horde_Imap_Client::THREAD_REFERENCES, 'search' => $query]);
    return array_map('array_keys', $threads->getThreads());
}

function subject($word)
{
    $query = new Horde_Imap_Client_Search_Query();
    $query->charset('UTF-8', false);
    $query->headerText('Subject', $word);
    return $query;
}

/** Returns the flags by UID, from the cache if the client has one. */
function flags($client, $uids)
{
    $query = new Horde_Imap_Client_Fetch_Query();
    $query->flags();
    $flags = [];
    foreach ($client->fetch('INBOX', $query, ['ids' => new Horde_Imap_Client_Ids($uids)]) as $uid => $message) {
        $flags[$uid] = array_values(array_diff($message->getFlags(), ['\recent']));
    }
    ksort($flags);
    return $flags;
}

function add_flag($client, $uid, $flag)
{
    $client->store('INBOX', ['ids' => new Horde_Imap_Client_Ids($uid), 'add' => [$flag]]);
}

$other = connect();
append($other, 1, 'Müller');
append($other, 2, 'Привет', "References: <yes>\r\n");
append($other, 3, 'Re: Müller', "References: <1@example.org>\r\n");
append($other, 4, 'Apples', "References: <yes>\r\n");
check('UTF8=ACCEPT', $other->capability->isEnabled('UTF8=ACCEPT'), true);

$undeleted = new Horde_Imap_Client_Search_Query();
$undeleted->flag('\Deleted', false);
check('threads', threads($other, $undeleted), [[1, 3], [2], [4]]);
check('all threads', threads($other, null), [[1, 3], [2], [4]]);
$by_subject = ['sort' => [Horde_Imap_Client::SORT_SUBJECT]];
check('sort', $other->search('INBOX', $undeleted, $by_subject)['match']->ids, [4, 1, 3, 2]);
foreach (['müller' => [1, 3], 'привет' => [2]] as $word => $uids) {
    check("search $word", $other->search('INBOX', subject($word))['match']->ids, $uids);
    check("sort $word", $other->search('INBOX', subject($word), $by_subject)['match']->ids, $uids);
    check("thread $word", threads($other, subject($word)), [$uids]);
}

// A search by number holds an expunge back, and reports a later change of flags.
$cache = new Horde_Imap_Client_Cache_Backend_Cache(['cacheob' => new Horde_Cache(new Horde_Cache_Storage_Memory())]);
$client = connect($cache);
$client->openMailbox('INBOX', Horde_Imap_Client::OPEN_READWRITE);
check('QRESYNC', $client->capability->isEnabled('QRESYNC'), true);
check('first flags', flags($client, [1, 2, 3, 4]), [1 => [], 2 => [], 3 => [], 4 => []]);
$other->expunge('INBOX', ['ids' => new Horde_Imap_Client_Ids(2), 'delete' => true]);
add_flag($other, 1, '\Flagged');
$client->search('INBOX', $undeleted, ['sequence' => true, 'nocache' => true]);
$client->logout();
add_flag($other, 3, '\Answered');
$client = connect($cache);
check('resumed flags', flags($client, [1, 3, 4]), [1 => ['\flagged'], 3 => ['\answered'], 4 => []]);
$cached = $client->getCache()->get('INBOX', [], [], $client->status('INBOX')['uidvalidity']);
sort($cached);
check('cached UIDs', array_map('intval', $cached), [1, 3, 4]);
