module lifeboat

go 1.19
